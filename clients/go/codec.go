package zetcd

import (
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/tinylib/msgp/msgp"
)

// A Message is a native protocol message. Only types in this package can implement the interface.
//
// Each message lists its fields once, in its walk method, and a coder encodes or decodes them in that order.
type Message interface {
	layout() layout
	walk(c *coder)
}

// layout describes how a message is encoded as an array. Required fields come first.
type layout struct {
	tag      int64 // 0 = the message is only a part of others, and has none
	required int
	fields   int
}

// pointer is a type constraint that lets generic functions allocate the messages that they decode.
type pointer[T any] interface {
	*T
	Message
}

// depthMax limits message nesting so that malicious input cannot exhaust the stack. Valid messages nest only as
// deeply as the server's limit on nested transactions allows.
const depthMax = 100

var errTooDeep = errors.New("the body is nested too deep")

// coder encodes message fields by appending them to buf, or decodes them from the front of buf.
//
// Decoding stops at the first error, so callers only need to check err once, at the end.
type coder struct {
	buf     []byte
	reading bool
	left    int // elements of the array that is being read
	depth   int
	err     error
}

// appendMessage encodes all fields of m and appends the result to dst.
func appendMessage(dst []byte, m Message) []byte {
	c := coder{buf: dst}
	c.message(m)
	return c.buf
}

// decode decodes body, which must contain exactly one message. Byte slices in m share memory with body.
func decode(body []byte, m Message) error {
	c := coder{buf: body, reading: true, left: 1}
	c.message(m)
	if c.err == nil && len(c.buf) > 0 {
		c.err = fmt.Errorf("%d bytes follow the body", len(c.buf))
	}
	if c.err != nil {
		return fmt.Errorf("%T: %w", m, c.err)
	}
	return nil
}

// --- fields, in both directions ---

func (c *coder) message(m Message) {
	shape := m.layout()
	if !c.reading {
		c.writeMessage(m, shape)
		return
	}
	if !c.next() {
		return
	}
	if c.depth++; c.depth > depthMax {
		c.fail(errTooDeep)
		return
	}
	outer := c.left
	c.left = c.readLength()
	if shape.tag != 0 {
		var tag int64
		c.int(&tag)
		if c.err == nil && tag != shape.tag {
			c.fail(fmt.Errorf("the tag is %d instead of %d", tag, shape.tag))
		}
	}
	if c.err == nil && c.left < shape.required {
		c.fail(fmt.Errorf("%d fields, at least %d are required", c.left, shape.required))
	}
	m.walk(c)
	for c.next() { // Fields of a later minor version.
		c.advance(msgp.Skip(c.buf))
	}
	c.left = outer
	c.depth--
}

func (c *coder) writeMessage(m Message, shape layout) {
	if shape.tag == 0 {
		c.writeLength(shape.fields)
	} else {
		c.writeLength(shape.fields + 1)
		c.writeInt(shape.tag)
	}
	m.walk(c)
}

func (c *coder) int(v *int64) {
	if !c.reading {
		c.writeInt(*v)
	} else if c.next() {
		*v = read(c, msgp.ReadInt64Bytes)
	}
}

func (c *coder) uint(v *uint64) {
	if !c.reading {
		c.buf = msgp.AppendUint64(c.buf, *v)
	} else if c.next() {
		*v = read(c, msgp.ReadUint64Bytes)
	}
}

func (c *coder) bool(v *bool) {
	if !c.reading {
		c.buf = msgp.AppendBool(c.buf, *v)
	} else if c.next() {
		*v = read(c, msgp.ReadBoolBytes)
	}
}

func (c *coder) bytes(v *[]byte) {
	if !c.reading {
		c.buf = msgp.AppendBytes(c.buf, *v)
	} else if c.next() {
		*v = nil
		if found := read(c, msgp.ReadBytesZC); len(found) > 0 {
			*v = found[:len(found):len(found)] // Appending to it must not overwrite the next field.
		}
	}
}

func (c *coder) text(v *string) {
	if !c.reading {
		c.buf = msgp.AppendString(c.buf, *v)
	} else if c.next() {
		if *v = read(c, msgp.ReadStringBytes); !utf8.ValidString(*v) {
			c.fail(errors.New("a text is not UTF-8"))
		}
	}
}

func (c *coder) operand(v *Operand) {
	switch {
	case !c.reading && v.Bytes != nil:
		c.bytes(&v.Bytes)
	case !c.reading:
		c.writeInt(v.Int)
	case c.left > 0 && msgp.NextType(c.buf) == msgp.BinType:
		c.bytes(&v.Bytes)
		if v.Bytes == nil {
			v.Bytes = []byte{}
		}
	default:
		c.int(&v.Int)
	}
}

// Operand is the right-hand side of a [Compare]. Set Bytes if the target is VALUE, and Int for any other target.
type Operand struct {
	Int   int64
	Bytes []byte // nil = Int counts
}

func enum[T ~int64](c *coder, v *T) {
	number := int64(*v)
	c.int(&number)
	*v = T(number)
}

func part[T any, P pointer[T]](c *coder, v *T) { c.message(P(v)) }

func optional[T any, P pointer[T]](c *coder, v **T) {
	switch {
	case !c.reading && *v == nil:
		c.buf = msgp.AppendNil(c.buf)
	case !c.reading:
		c.message(P(*v))
	case c.left > 0 && msgp.IsNil(c.buf):
		c.next()
		c.advance(msgp.ReadNilBytes(c.buf))
	case c.left > 0:
		*v = new(T)
		c.message(P(*v))
	}
}

// tagged encodes or decodes a message whose concrete type is identified by its tag.
func tagged[T Message](c *coder, v *T) {
	if !c.reading {
		c.message(*v)
		return
	}
	peek := coder{buf: c.buf, reading: true, left: 1, err: c.err}
	var tag int64
	if peek.left = peek.readLength(); peek.left > 0 {
		peek.int(&tag)
	}
	m, fits := newMessage(tag).(T)
	if peek.err != nil || !fits {
		c.fail(errors.Join(peek.err, fmt.Errorf("the tag %d does not belong here", tag)))
		return
	}
	*v = m
	c.message(m)
}

func list[T any](c *coder, v *[]T, element func(*coder, *T)) {
	if !c.reading {
		c.writeLength(len(*v))
		for i := range *v {
			element(c, &(*v)[i])
		}
		return
	}
	if !c.next() {
		return
	}
	outer := c.left
	c.left = c.readLength()
	if c.left > 0 && c.err == nil {
		*v = make([]T, 0, min(c.left, 1<<14)) // A false length costs little.
	}
	for c.left > 0 && c.err == nil {
		var each T
		*v = append(*v, each)
		element(c, &(*v)[len(*v)-1])
	}
	c.left = outer
}

// --- single values ---

func (c *coder) writeLength(length int) { c.buf = msgp.AppendArrayHeader(c.buf, uint32(length)) }

// writeInt encodes an integer. Non-negative values use the unsigned formats, as the protocol requires.
func (c *coder) writeInt(v int64) {
	if v >= 0 {
		c.buf = msgp.AppendUint64(c.buf, uint64(v))
	} else {
		c.buf = msgp.AppendInt64(c.buf, v)
	}
}

// readLength reads an array header and returns the element count. Every element occupies at least one byte, so a
// count that exceeds the remaining input is an error.
func (c *coder) readLength() int {
	length := read(c, msgp.ReadArrayHeaderBytes)
	if uint64(length) > uint64(len(c.buf)) {
		c.fail(msgp.ErrShortBytes)
		return 0
	}
	return int(length)
}

func read[T any](c *coder, value func([]byte) (T, []byte, error)) T {
	found, rest, err := value(c.buf)
	c.advance(rest, err)
	return found
}

func (c *coder) advance(rest []byte, err error) {
	if c.buf = rest; err != nil {
		c.fail(err)
	}
}

func (c *coder) fail(err error) {
	if c.err == nil {
		c.err = err
	}
	c.buf = nil
}

// next reports whether the array being decoded has another element and, if so, decrements the remaining count.
func (c *coder) next() bool {
	if !c.reading || c.left <= 0 || c.err != nil {
		return false
	}
	c.left--
	return true
}
