// Package zmtp speaks ZMTP 3.0, the wire protocol of ZeroMQ, as far as one DEALER with one peer needs it.
//
// A [Conn] reads one message at a time and writes batches of them. Messages have one frame each.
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

	// Commands have a few hundred bytes, also with keys in them.
	commandBytesMax = 64 << 10
	// Memory for a message grows by this much as its bytes arrive, whatever length it claims.
	chunkBytes = 1 << 20
)

// A Mechanism encrypts connections. A nil one leaves them unencrypted.
type Mechanism interface {
	// Name is what the greeting says, for example CURVE.
	Name() string
	// Handshake agrees on keys with the peer at address. The metadata goes with it.
	Handshake(conn *Conn, address string, metadata []byte) (Cipher, error)
}

// A Cipher turns messages into what travels, and back.
type Cipher interface {
	// Seal appends the encrypted body of a frame to dst.
	Seal(dst, body []byte, isCommand bool) []byte
	// Open decrypts the body of a frame, and says what was encrypted with it: is it a command, do more follow?
	Open(sealed []byte) (body []byte, isCommand, more bool, err error)
}

// Conn is a connection after its handshake. One goroutine may read while another one writes.
type Conn struct {
	// OnPing gets the answer to a PING of ZeroMQ, which belongs into the next batch. Set it before reading.
	OnPing func(pong []byte)

	net      net.Conn
	reader   *bufio.Reader
	cipher   Cipher
	frameMax int
	started  time.Time
	heard    atomic.Int64 // nanoseconds from started to the newest byte of a message
	sealed   []byte
}

// Handshake makes a Conn of a new connection, until ctx ends. No message may be longer than frameMax.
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

// AppendProperty appends a property of a handshake.
func AppendProperty(dst []byte, name, value string) []byte {
	dst = append(append(dst, byte(len(name))), name...)
	return append(binary.BigEndian.AppendUint32(dst, uint32(len(value))), value...)
}

// WriteCommand sends a command of a handshake.
func (c *Conn) WriteCommand(name string, body []byte) error {
	_, err := c.net.Write(AppendCommand(nil, name, body))
	return err
}

// AppendCommand appends a command to a batch for [Conn.Write].
func AppendCommand(dst []byte, name string, body []byte) []byte {
	dst = appendHead(dst, flagCommand, 1+len(name)+len(body))
	return append(append(append(dst, byte(len(name))), name...), body...)
}

// ReadCommand returns the body of the next command, which must have this name.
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

// obey does what a command asks for. ZeroMQ sends PING with two bytes of time and a context for the PONG.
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

// Heard returns when the newest part of a message came. Commands do not count: ZeroMQ answers them by itself.
func (c *Conn) Heard() time.Time { return c.started.Add(time.Duration(c.heard.Load())) }

// AppendMessage appends a message, whose parts follow each other, to a batch for [Conn.Write].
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

// SetWriteDeadline limits how long writing may take from now on.
func (c *Conn) SetWriteDeadline(t time.Time) error { return c.net.SetWriteDeadline(t) }

// Close ends the connection, and whatever reads or writes on it.
func (c *Conn) Close() error { return c.net.Close() }
