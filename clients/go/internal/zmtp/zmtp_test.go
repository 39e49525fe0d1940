package zmtp

import (
	"bytes"
	"context"
	"errors"
	"net"
	"strings"
	"testing"
)

// dial returns both ends of a loopback connection.
func dial(t *testing.T) (client, server net.Conn) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client, err = net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	server, err = listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = client.Close()
		_ = server.Close()
	})
	return client, server
}

func connect(t *testing.T, frameMax int) (client, server *Conn) {
	t.Helper()
	near, far := dial(t)
	done := make(chan error)
	go func() {
		var err error
		server, err = Handshake(context.Background(), far, "ROUTER", nil, 10<<20)
		done <- err
	}()
	client, err := Handshake(t.Context(), near, "DEALER", nil, frameMax)
	if err := errors.Join(err, <-done); err != nil {
		t.Fatal(err)
	}
	return client, server
}

func TestMessagesOfAnySizeArrive(t *testing.T) {
	client, server := connect(t, 10<<20)
	var batch []byte
	sizes := []int{0, 1, 255, 256, chunkBytes, chunkBytes + 1, 3 * chunkBytes}
	for _, size := range sizes {
		batch = AppendMessage(batch, bytes.Repeat([]byte{'h'}, size/2), bytes.Repeat([]byte{'b'}, size-size/2))
	}
	go func() { _ = server.Write(batch) }()
	for _, size := range sizes {
		message, err := client.Read()
		if err != nil || len(message) != size || bytes.Count(message, []byte{'b'}) != size-size/2 {
			t.Errorf("%d of %d bytes, %v", len(message), size, err)
		}
	}
}

func TestPingOfZeroMQIsAnswered(t *testing.T) {
	client, server := connect(t, 1000)
	client.OnPing = func(pong []byte) { _ = client.Write(pong) }
	go func() { _, _ = client.Read() }()
	if err := server.WriteCommand("PING", []byte("\x00\x0acontext")); err != nil {
		t.Fatal(err)
	}
	if pong, err := server.ReadCommand("PONG"); err != nil || string(pong) != "context" {
		t.Errorf("%q, %v", pong, err)
	}
}

func TestBrokenInputEndsTheConnection(t *testing.T) {
	for name, test := range map[string]struct{ input, want string }{
		"a frame of many exabytes": {"\x02\x7f\xff\xff\xff\xff\xff\xff\xff", "at most 1000"},
		"several frames":           {"\x01\x01a\x00\x01b", "several frames"},
		"a frame that breaks off":  {"\x00\x05abc", "EOF"},
		"an error of the peer":     {"\x04\x0a\x05ERROR\x03400", "400"},
	} {
		t.Run(name, func(t *testing.T) {
			client, server := connect(t, 1000)
			if _, err := server.net.Write([]byte(test.input)); err != nil {
				t.Fatal(err)
			}
			_ = server.Close()
			if _, err := client.Read(); err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("it ends with %v", err)
			}
		})
	}
}

func TestOtherProtocolsAreRecognised(t *testing.T) {
	encrypted := "\xff\x00\x00\x00\x00\x00\x00\x00\x00\x7f\x03\x01CURVE" + strings.Repeat("\x00", 47)
	for answer, want := range map[string]string{
		"HTTP/1.1 400 Bad Request\r\n\r\n": "it may be the etcd API",
		encrypted:                          "the member encrypts",
	} {
		client, server := dial(t)
		if _, err := server.Write([]byte(answer)); err != nil {
			t.Fatal(err)
		}
		if _, err := Handshake(t.Context(), client, "DEALER", nil, 1000); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the client says %v", err)
		}
	}
	client, _ := dial(t) // Nobody answers.
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Handshake(ctx, client, "DEALER", nil, 1000); !errors.Is(err, context.Canceled) {
		t.Errorf("without an answer the client says %v", err)
	}
}
