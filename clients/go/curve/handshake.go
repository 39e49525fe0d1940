package curve

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"

	"golang.org/x/crypto/nacl/box"

	"zetcd/internal/zmtp"
)

const (
	cookieBytes = 96
	messageHead = "\x07MESSAGE"
	shortNonce  = 8
	longNonce   = 16

	// failuresMin is the number of consecutive aborted handshakes after which the client assumes a key mismatch. A
	// member that is shutting down aborts only one.
	failuresMin = 3

	// addressesMax bounds the addresses whose key is remembered, because members move. Forgetting one costs a few
	// handshakes.
	addressesMax = 256

	// Flags that are carried inside an encrypted message.
	flagMore    = 1
	flagCommand = 2
)

var errBroken = errors.New("the CURVE handshake is broken")

// Name returns the ZMTP name of this security mechanism.
func (k *Keys) Name() string { return "CURVE" }

// Handshake negotiates the keys for one connection, as specified in ZeroMQ RFC 26. If the member aborts the
// handshake, the next connection to the same address tries the next public key.
func (k *Keys) Handshake(conn *zmtp.Conn, address string, metadata []byte) (zmtp.Cipher, error) {
	k.mu.Lock()
	keys, tried := k.keyring, k.tried[address]
	k.mu.Unlock()
	cipher, err := keys.handshake(conn, keys.servers[tried.position%len(keys.servers)], metadata)
	switch {
	case err == nil:
		tried.failures = 0
	case strings.Contains(err.Error(), `"400"`):
		tried.failures = 0
		err = &zmtp.Refusal{Kind: zmtp.ErrKeysRefused, Reason: "the member does not know the key of this client", IsStated: true}
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET):
		tried.position++
		err = errors.New("the member has closed the handshake: it has another key, or it stops")
		if tried.failures++; tried.failures >= max(failuresMin, 2*len(keys.servers)) {
			err = &zmtp.Refusal{Kind: zmtp.ErrKeysRefused, Reason: "the member has none of the server keys"}
		}
		if tried.failures%len(keys.servers) != 0 {
			err = fmt.Errorf("%w (%w)", err, zmtp.ErrOtherKeys)
		}
	default:
		tried.position++
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.tried, address)
	for other := range k.tried {
		if len(k.tried) < addressesMax {
			break
		}
		delete(k.tried, other)
	}
	k.tried[address] = tried
	return cipher, err
}

func (k keyring) handshake(conn *zmtp.Conn, server *Key, metadata []byte) (zmtp.Cipher, error) {
	public, secret, err := pair(nil) // For this connection only.
	if err != nil {
		return nil, err
	}
	c := &cipher{}
	hello := append([]byte{1, 0}, make([]byte, 72)...)
	hello = append(hello, public[:]...)
	hello = c.appendBox(hello, "CurveZMQHELLO---", make([]byte, 64), server, secret)
	if err := conn.WriteCommand("HELLO", hello); err != nil {
		return nil, err
	}
	welcome, err := conn.ReadCommand("WELCOME")
	if err != nil {
		return nil, err
	}
	if len(welcome) < longNonce {
		return nil, errBroken
	}
	opened, ok := box.Open(nil, welcome[longNonce:], nonce("WELCOME-", welcome[:longNonce]), server, secret)
	if !ok || len(opened) != keyBytes+cookieBytes {
		return nil, errBroken
	}
	peer, cookie := (*Key)(opened), opened[keyBytes:]
	vouch, err := k.vouch(public, server, peer)
	if err != nil {
		return nil, err
	}
	box.Precompute(&c.shared, peer, secret)
	initiate := c.appendBox(cookie, "CurveZMQINITIATE", append(vouch, metadata...), peer, secret)
	if err := conn.WriteCommand("INITIATE", initiate); err != nil {
		return nil, err
	}
	ready, err := conn.ReadCommand("READY")
	if err != nil {
		return nil, err
	}
	_, err = c.open("CurveZMQREADY---", ready)
	return c, err
}

// vouch builds the proof that this connection's ephemeral key belongs to the holder of the client's long-term key.
func (k keyring) vouch(public, server, peer *Key) ([]byte, error) {
	long := make([]byte, longNonce)
	if _, err := rand.Read(long); err != nil {
		return nil, err
	}
	vouch := append(append([]byte{}, k.public[:]...), long...)
	return box.Seal(vouch, append(append([]byte{}, public[:]...), server[:]...), nonce("VOUCH---", long), peer, k.secret), nil
}

func nonce(prefix string, rest []byte) *[24]byte {
	var found [24]byte
	copy(found[copy(found[:], prefix):], rest)
	return &found
}

// cipher encrypts and decrypts the traffic on one connection. Each direction uses an increasing counter as its
// nonce.
type cipher struct {
	shared Key
	sent   uint64
	read   uint64
}

func (c *cipher) next() []byte {
	c.sent++
	return binary.BigEndian.AppendUint64(nil, c.sent)
}

func (c *cipher) appendBox(dst []byte, prefix string, plain []byte, peer, secret *Key) []byte {
	short := c.next()
	return box.Seal(append(dst, short...), plain, nonce(prefix, short), peer, secret)
}

// open decrypts a box that is prefixed with a short nonce. If the nonce has not increased, the box is rejected as a
// replay.
func (c *cipher) open(prefix string, sealed []byte) ([]byte, error) {
	if len(sealed) < shortNonce+box.Overhead {
		return nil, errBroken
	}
	short := sealed[:shortNonce]
	count := binary.BigEndian.Uint64(short)
	plain, ok := box.OpenAfterPrecomputation(nil, sealed[shortNonce:], nonce(prefix, short), &c.shared)
	if !ok || count <= c.read {
		return nil, errors.New("a message was not encrypted for this connection, or comes again")
	}
	c.read = count
	return plain, nil
}

// Seal encrypts a message or a command.
func (c *cipher) Seal(dst, body []byte, isCommand bool) []byte {
	plain := make([]byte, 1, 1+len(body))
	if isCommand {
		plain[0] = flagCommand
	}
	short := c.next()
	dst = append(append(dst, messageHead...), short...)
	return box.SealAfterPrecomputation(dst, append(plain, body...), nonce("CurveZMQMESSAGEC", short), &c.shared)
}

// Open decrypts a message or a command.
func (c *cipher) Open(sealed []byte) (body []byte, isCommand, more bool, err error) {
	rest, ok := bytes.CutPrefix(sealed, []byte(messageHead))
	if !ok {
		return nil, false, false, errBroken
	}
	plain, err := c.open("CurveZMQMESSAGES", rest)
	if err == nil && len(plain) == 0 {
		err = errBroken
	}
	if err != nil {
		return nil, false, false, err
	}
	return plain[1:], plain[0]&flagCommand != 0, plain[0]&flagMore != 0, nil
}
