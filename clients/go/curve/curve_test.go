package curve

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/nacl/box"

	"zetcd/internal/zmtp"
)

// member implements the server side of RFC 26 for a single connection.
type member struct {
	public, secret *Key
	client         *Key // the client's own key, once it has proved that it has it
	cipher
}

func (m *member) Name() string { return "CURVE" }

func (m *member) Handshake(conn *zmtp.Conn, _ string, metadata []byte) (zmtp.Cipher, error) {
	hello, err := conn.ReadCommand("HELLO")
	if err != nil {
		return nil, err
	}
	peer := (*Key)(hello[74:106])
	if _, ok := box.Open(nil, hello[114:], nonce("CurveZMQHELLO---", hello[106:114]), peer, m.secret); !ok {
		return nil, errors.New("HELLO is for another key")
	}
	public, secret, _ := pair(nil)
	cookie := bytes.Repeat([]byte{7}, cookieBytes)
	long := bytes.Repeat([]byte{9}, longNonce)
	welcome := box.Seal(long, append(public[:], cookie...), nonce("WELCOME-", long), peer, m.secret)
	if err := conn.WriteCommand("WELCOME", welcome); err != nil {
		return nil, err
	}
	initiate, err := conn.ReadCommand("INITIATE")
	if err != nil {
		return nil, err
	}
	rest, ok := bytes.CutPrefix(initiate, cookie)
	plain, isOpen := box.Open(nil, rest[8:], nonce("CurveZMQINITIATE", rest[:8]), peer, secret)
	if !ok || !isOpen {
		return nil, errors.New("INITIATE is broken")
	}
	m.client = (*Key)(plain[:32])
	vouch, ok := box.Open(nil, plain[48:128], nonce("VOUCH---", plain[32:48]), m.client, secret)
	if !ok || !bytes.Equal(vouch, append(peer[:], m.public[:]...)) || !bytes.Contains(plain[128:], []byte("DEALER")) {
		return nil, errors.New("the client does not prove who it is")
	}
	box.Precompute(&m.shared, peer, secret)
	return m, conn.WriteCommand("READY", m.appendBox(nil, "CurveZMQREADY---", metadata, peer, secret))
}

func (m *member) Seal(dst, body []byte, _ bool) []byte {
	short := m.next()
	dst = append(append(dst, messageHead...), short...)
	return box.SealAfterPrecomputation(dst, append([]byte{0}, body...), nonce("CurveZMQMESSAGES", short), &m.shared)
}

func (m *member) Open(sealed []byte) ([]byte, bool, bool, error) {
	plain, err := m.open("CurveZMQMESSAGEC", sealed[len(messageHead):])
	if err != nil {
		return nil, false, false, err
	}
	return plain[1:], false, false, nil
}

func listen(t *testing.T) net.Listener {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	return listener
}

// shake connects to a member and performs a handshake using the given client keys.
func shake(t *testing.T, at net.Listener, keys *Keys, m *member) (near, far *zmtp.Conn, err error) {
	t.Helper()
	client, err := net.Dial("tcp", at.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	done := make(chan error)
	go func() {
		server, err := at.Accept()
		if err != nil {
			done <- err
			return
		}
		if far, err = zmtp.Handshake(context.Background(), server, "ROUTER", m, 1000); err != nil {
			_ = server.Close()
		}
		done <- err
	}()
	near, err = zmtp.Handshake(t.Context(), client, "DEALER", keys, 1000)
	return near, far, errors.Join(err, <-done)
}

func TestMessagesAreEncryptedBothWays(t *testing.T) {
	public, secret, _ := pair(nil)
	other, _, _ := pair(nil)
	keys, err := New([]Key{*other, *public}, nil)
	if err != nil {
		t.Fatal(err)
	}
	at := listen(t)
	if _, _, err := shake(t, at, keys, &member{public: public, secret: secret}); err == nil {
		t.Fatal("the first key fits, and it is another member's")
	}
	m := &member{public: public, secret: secret}
	near, far, err := shake(t, at, keys, m) // Now with the second key.
	if err != nil {
		t.Fatal(err)
	}
	if *m.client != *keys.public {
		t.Error("the member sees another key")
	}
	for from, to := range map[*zmtp.Conn]*zmtp.Conn{near: far, far: near} {
		go func() {
			_ = from.Write(zmtp.AppendMessage(zmtp.AppendMessage(nil, nil, []byte("one")), nil, []byte("two")))
		}()
		for _, want := range []string{"one", "two"} {
			if found, err := to.Read(); err != nil || string(found) != want {
				t.Errorf("%q, %v", found, err)
			}
		}
	}
}

func TestAMessageThatComesTwiceIsRefused(t *testing.T) {
	c := &cipher{}
	sealed := binary.BigEndian.AppendUint64([]byte(messageHead), 1)
	sealed = box.SealAfterPrecomputation(sealed, []byte{0, 'x'}, nonce("CurveZMQMESSAGES", sealed[8:]), &c.shared)
	if body, _, _, err := c.Open(sealed); err != nil || string(body) != "x" {
		t.Fatalf("%q, %v", body, err)
	}
	if _, _, _, err := c.Open(sealed); err == nil {
		t.Error("it was read twice")
	}
}

// This key pair comes from the RFC 26 reference implementation.
const (
	publicText = "Yne@$w-vo<fVvi]a<NY6T1ed:M$fCG*[IaLV{hID"
	secretText = "D:)Q[IlAW!ahhC2ac:9*A}h:p?([4%wOTJ%JR%cs"
)

func TestKeysAreReadFromFiles(t *testing.T) {
	folder := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(folder, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	members := write("members.pub", "# members\ncurve-public "+publicText+" db1\n")
	own := write("own", "curve-secret "+secretText+" me\n")
	keys, err := Load(members, own)
	if err != nil {
		t.Fatal(err)
	}
	if *keys.public != *keys.servers[0] {
		t.Error("the public key does not belong to the secret one")
	}
	write("members.pub", strings.Repeat("curve-public "+publicText+"\n", 2))
	if err := keys.Reload(); err != nil || len(keys.servers) != 2 {
		t.Errorf("%d keys after a change, %v", len(keys.servers), err)
	}
	write("members.pub", "")
	if err := keys.Reload(); err == nil || len(keys.servers) != 2 {
		t.Errorf("%d keys while the file is empty, %v", len(keys.servers), err)
	}
	for text, want := range map[string]string{
		"": "holds no line", "curve-public short x": "40 characters",
		"curve-public " + strings.Repeat("#", 40): "no key in Z85",
		"curve-public " + strings.Repeat("~", 40): "no character",
	} {
		if _, err := Load(write("bad", text), ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", text, err)
		}
	}
}
