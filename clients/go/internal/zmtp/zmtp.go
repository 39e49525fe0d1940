// Package zmtp implements the subset of ZMTP 3.0, the ZeroMQ wire protocol, that a DEALER socket with a single peer
// requires.
//
// A [Conn] reads messages one at a time and writes them in batches. Each message consists of a single frame.
package zmtp

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"
)

const (
	flagMore    = 1
	flagLong    = 2
	flagCommand = 4

	// commandBytesMax limits the size of a command. Even commands that contain keys are only a few hundred bytes long.
	commandBytesMax = 64 << 10
	// chunkBytes is the increment by which a message buffer grows as data arrives, regardless of the declared length.
	chunkBytes = 1 << 20
)

// A Mechanism encrypts connections. A nil Mechanism disables encryption.
type Mechanism interface {
	// Name returns the mechanism name to send in the greeting, such as CURVE.
	Name() string
	// Handshake negotiates keys with the peer at address, and sends metadata as part of the exchange.
	Handshake(conn *Conn, address string, metadata []byte) (Cipher, error)
}

// A Cipher encrypts outgoing messages and decrypts incoming ones.
type Cipher interface {
	// Seal encrypts a frame body and appends the result to dst.
	Seal(dst, body []byte, isCommand bool) []byte
	// Open decrypts a frame body and its flags, which indicate whether the frame is a command and whether more frames
	// follow.
	Open(sealed []byte) (body []byte, isCommand, more bool, err error)
}

// Conn is a connection that has completed its handshake. One goroutine may read while another writes.
type Conn struct {
	// OnPing is called with the reply to a ZeroMQ PING, and should add that reply to the next batch. Set it before
	// calling Read.
	OnPing func(pong []byte)

	net      net.Conn
	reader   *bufio.Reader
	cipher   Cipher
	frameMax int
	started  time.Time
	heard    atomic.Int64 // nanoseconds from started to the newest byte of a message
	sealed   []byte
}

// Handshake performs the ZMTP handshake on a new connection, and aborts if ctx is done. The returned Conn rejects
// messages larger than frameMax.
func Handshake(ctx context.Context, conn net.Conn, socket string, m Mechanism, frameMax int) (*Conn, error) {
	c := &Conn{net: conn, reader: bufio.NewReaderSize(conn, 64<<10), frameMax: frameMax, started: time.Now()}
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	err := c.handshake(socket, m)
	if !stop() && err == nil {
		err = ctx.Err()
	}
	if err != nil {
		return nil, errors.Join(ctx.Err(), err)
	}
	return c, nil
}

func (c *Conn) handshake(socket string, m Mechanism) error {
	if err := c.greet(m, greetingBytes); err != nil {
		return err
	}
	metadata := AppendProperty(AppendProperty(nil, "Socket-Type", socket), "Identity", "")
	if m != nil {
		cipher, err := m.Handshake(c, c.net.RemoteAddr().String(), metadata)
		c.cipher = cipher
		return err
	}
	if err := c.WriteCommand("READY", metadata); err != nil {
		return err
	}
	ready, err := c.ReadCommand("READY")
	if bytes.Contains(ready, AppendProperty(nil, "Socket-Type", "PULL")) {
		return wrongPort("this port is for the other members")
	}
	return err
}

// AppendProperty appends a handshake metadata property to dst.
func AppendProperty(dst []byte, name, value string) []byte {
	dst = append(append(dst, byte(len(name))), name...)
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(value))), value...)
}

// WriteCommand sends a handshake command.
func (c *Conn) WriteCommand(name string, body []byte) error {
	_, err := c.net.Write(AppendCommand(nil, name, body))
	return err
}

// AppendCommand appends a command to a batch for [Conn.Write].
func AppendCommand(dst []byte, name string, body []byte) []byte {
	dst = appendHead(dst, flagCommand, 1+len(name)+len(body))
	return append(append(append(dst, byte(len(name))), name...), body...)
}

// ReadCommand reads the next command and returns its body. It fails if the command does not have the given name.
func (c *Conn) ReadCommand(name string) ([]byte, error) {
	flags, size, err := c.readHead()
	if err != nil {
		return nil, err
	}
	if flags&flagCommand == 0 || size > commandBytesMax {
		return nil, errors.New("the ZMTP handshake is broken")
	}
	command, err := c.readBody(size)
	if err != nil {
		return nil, err
	}
	found, body := cutName(command)
	if found == "ERROR" && len(body) > 0 {
		return nil, fmt.Errorf("it refuses the connection: %q", body[1:])
	}
	if found != name {
		return nil, fmt.Errorf("ZMTP command %q instead of %s", found, name)
	}
	return body, nil
}

func cutName(command []byte) (string, []byte) {
	if len(command) == 0 || int(command[0]) >= len(command) {
		return "", nil
	}
	end := 1 + int(command[0])
	return string(command[1:end]), command[end:]
}

// Read returns the next message.
func (c *Conn) Read() ([]byte, error) {
	for {
		flags, size, err := c.readHead()
		if err != nil {
			return nil, err
		}
		body, err := c.readBody(size)
		if err != nil {
			return nil, err
		}
		isCommand, more := flags&flagCommand != 0, flags&flagMore != 0
		if c.cipher != nil {
			if body, isCommand, more, err = c.cipher.Open(body); err != nil {
				return nil, err
			}
		}
		if more {
			return nil, errors.New("a message has several frames")
		}
		if !isCommand {
			c.hear()
			return body, nil
		}
		if err := c.obey(body); err != nil {
			return nil, err
		}
	}
}

// obey handles a command from the peer. A ZeroMQ PING contains a two-byte TTL, followed by a context to echo in the
// PONG.
func (c *Conn) obey(command []byte) error {
	switch name, body := cutName(command); name {
	case "ERROR":
		return fmt.Errorf("it ends the connection: %q", body)
	case "PING":
		if len(body) >= 2 && c.OnPing != nil {
			c.OnPing(AppendCommand(nil, "PONG", body[2:]))
		}
	}
	return nil
}

func (c *Conn) readHead() (flags byte, size uint64, err error) {
	if flags, err = c.reader.ReadByte(); err != nil {
		return 0, 0, err
	}
	if flags&flagLong == 0 {
		short, err := c.reader.ReadByte()
		return flags, uint64(short), err
	}
	var long [8]byte
	_, err = io.ReadFull(c.reader, long[:])
	return flags, binary.BigEndian.Uint64(long[:]), err
}

func (c *Conn) readBody(size uint64) ([]byte, error) {
	if size > uint64(c.frameMax) {
		return nil, fmt.Errorf("a frame has %d bytes, at most %d are allowed", size, c.frameMax)
	}
	if size <= chunkBytes {
		body := make([]byte, size)
		_, err := io.ReadFull(c.reader, body)
		return body, err
	}
	var body bytes.Buffer
	for remaining := int64(size); remaining > 0; remaining -= chunkBytes {
		if _, err := io.CopyN(&body, c.reader, min(remaining, chunkBytes)); err != nil {
			return nil, err
		}
		c.hear()
	}
	return body.Bytes(), nil
}

func (c *Conn) hear() { c.heard.Store(int64(time.Since(c.started))) }

// Heard returns the time at which message data was last received. Commands are not counted, because ZeroMQ responds
// to them automatically.
func (c *Conn) Heard() time.Time { return c.started.Add(time.Duration(c.heard.Load())) }

// AppendMessage appends a message, consisting of head followed by body, to a batch for [Conn.Write].
func AppendMessage(dst []byte, head, body []byte) []byte {
	dst = appendHead(dst, 0, len(head)+len(body))
	return append(append(dst, head...), body...)
}

func appendHead(dst []byte, flags byte, size int) []byte {
	if size <= 255 {
		return append(dst, flags, byte(size))
	}
	return binary.BigEndian.AppendUint64(append(dst, flags|flagLong), uint64(size))
}

// Write sends a batch of messages.
func (c *Conn) Write(batch []byte) error {
	if c.cipher == nil {
		_, err := c.net.Write(batch)
		return err
	}
	c.sealed = c.sealed[:0]
	for len(batch) > 0 {
		start, size := 2, int(batch[1])
		if batch[0]&flagLong != 0 {
			start, size = 9, int(binary.BigEndian.Uint64(batch[1:]))
		}
		body := c.cipher.Seal(nil, batch[start:start+size], batch[0]&flagCommand != 0)
		c.sealed = append(appendHead(c.sealed, 0, len(body)), body...)
		batch = batch[start+size:]
	}
	_, err := c.net.Write(c.sealed)
	return err
}

// SetWriteDeadline sets the deadline for writes on the connection.
func (c *Conn) SetWriteDeadline(t time.Time) error { return c.net.SetWriteDeadline(t) }

// Close closes the connection and interrupts any blocked reads or writes.
func (c *Conn) Close() error { return c.net.Close() }
