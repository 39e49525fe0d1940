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
	// greetingHead contains the ZMTP signature and version. The padding, which ZeroMQ ignores, includes a blank line so
	// that an HTTP server responds immediately. Otherwise, an HTTP server would be indistinguishable from a paused
	// member.
	greetingHead  = "\xff\r\n\r\n\x00\x00\x00\x00\x7f\x03\x00"
	greetingBytes = 64
)

var (
	// ErrWrongPort means that the peer does not speak the native protocol.
	ErrWrongPort = errors.New("zetcd: wrong port")
	// ErrKeysRefused means that the keys do not match, or that encryption is enabled on only one side.
	ErrKeysRefused = errors.New("zetcd: keys refused")
	// ErrNoGreeting means that the peer closed the connection during the greeting exchange. [Probe] may be able to
	// determine the cause.
	ErrNoGreeting = errors.New("the connection was closed during the handshake: the member stops, or this is the etcd API with TLS")
	// ErrOtherKeys is joined to the error of a member that has rejected one server key while others are still untried.
	ErrOtherKeys = errors.New("other keys are still untried")
)

// Refusal describes a configuration mismatch that causes a peer to reject this client.
type Refusal struct {
	// Kind is ErrWrongPort or ErrKeysRefused.
	Kind   error
	Reason string
	// IsStated is true if a ZeroMQ peer explicitly reported the reason, and false if the reason was inferred.
	IsStated bool
}

func (e *Refusal) Error() string { return e.Reason }

func (e *Refusal) Unwrap() error { return e.Kind }

func wrongPort(reason string) error {
	return &Refusal{Kind: ErrWrongPort, Reason: reason + " (the native protocol's default port is 2382)"}
}

// Probe inspects a peer's greeting and returns a [Refusal] if the peer is incompatible, or nil otherwise.
//
// Probe does not announce a security mechanism, because ZeroMQ discards its own greeting when it sees a mechanism
// mismatch.
func Probe(ctx context.Context, conn net.Conn, m Mechanism) error {
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	c := &Conn{net: conn, reader: bufio.NewReader(conn)}
	if refusal, ok := errors.AsType[*Refusal](c.greet(m, len(greetingHead))); ok {
		return refusal
	}
	return nil
}

// greet sends our greeting, truncated to the given length, and validates the peer's greeting.
func (c *Conn) greet(m Mechanism, length int) error {
	own := "NULL"
	if m != nil {
		own = m.Name()
	}
	greeting := make([]byte, greetingBytes)
	copy(greeting, greetingHead+own)
	_, err := c.net.Write(greeting[:length])
	if err == nil {
		// Check the first byte on its own, because a server that speaks another protocol may never send all 64 bytes.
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
