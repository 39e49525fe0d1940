package zmtp

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
)

const (
	// greetingHead is the signature and the version. ZeroMQ ignores the padding. Its empty line makes an HTTP
	// server answer at once, which would otherwise be as silent as a paused member.
	greetingHead  = "\xff\r\n\r\n\x00\x00\x00\x00\x7f\x03\x00"
	greetingBytes = 64
)

var (
	// ErrWrongPort means that the peer does not speak the native protocol.
	ErrWrongPort = errors.New("zetcd: wrong port")
	// ErrKeysRefused means that the keys do not fit, or that only one side encrypts.
	ErrKeysRefused = errors.New("zetcd: keys refused")
	// ErrNoGreeting means that the peer has closed the connection during the greetings. [Probe] may find out why.
	ErrNoGreeting = errors.New("the connection was closed during the handshake: the member stops, or this is the etcd API with TLS")
)

// Refusal is why a peer does not accept this client as it is.
type Refusal struct {
	// Kind is ErrWrongPort or ErrKeysRefused.
	Kind   error
	Reason string
	// IsStated says that a ZeroMQ peer has said so. Otherwise it was inferred.
	IsStated bool
}

func (e *Refusal) Error() string { return e.Reason }

func (e *Refusal) Unwrap() error { return e.Kind }

func wrongPort(reason string) error {
	return &Refusal{Kind: ErrWrongPort, Reason: reason + " (the native protocol's default port is 2382)"}
}

// Probe returns the [Refusal] that a peer's greeting shows, or nil.
//
// ZeroMQ drops its own greeting when it reads another mechanism, so Probe does not name one.
func Probe(ctx context.Context, conn net.Conn, m Mechanism) error {
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	c := &Conn{net: conn, reader: bufio.NewReader(conn)}
	var refusal *Refusal
	if errors.As(c.greet(m, len(greetingHead)), &refusal) {
		return refusal
	}
	return nil
}

// greet sends the first bytes of the own greeting, and checks the peer's.
func (c *Conn) greet(m Mechanism, length int) error {
	own := "NULL"
	if m != nil {
		own = m.Name()
	}
	greeting := make([]byte, greetingBytes)
	copy(greeting, greetingHead+own)
	_, err := c.net.Write(greeting[:length])
	if err == nil {
		// What speaks another protocol may never send 64 bytes.
		_, err = io.ReadFull(c.reader, greeting[:1])
	}
	if err == nil && greeting[0] != greetingHead[0] {
		return wrongPort("this port does not speak the native protocol; it may be the etcd API")
	}
	if err == nil {
		_, err = io.ReadFull(c.reader, greeting[1:])
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrNoGreeting, err)
	}
	if greeting[9]&1 == 0 || greeting[10] < 3 {
		return wrongPort("this port does not speak ZMTP 3")
	}
	switch peer, _, _ := strings.Cut(string(greeting[len(greetingHead):32]), "\x00"); own {
	case peer:
		return nil
	case "NULL":
		return &Refusal{ErrKeysRefused, "the member encrypts and the client has no keys", true}
	default:
		return &Refusal{ErrKeysRefused, "the member does not encrypt and the client has keys", true}
	}
}
