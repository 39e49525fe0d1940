package zetcd

import (
	"encoding/binary"
	"errors"
	"fmt"
)

var errNoFrame = errors.New("a frame of the member is none of this protocol")

// frameHeader is the header at the start of every frame. Flags are sent as 0 and ignored on receipt.
type frameHeader struct {
	kind       byte
	requestID  uint64
	deadlineMS uint32
}

func (h frameHeader) appendTo(dst []byte) []byte {
	dst = append(dst, magic, major, h.kind, 0)
	dst = binary.BigEndian.AppendUint64(dst, h.requestID)
	return binary.BigEndian.AppendUint32(dst, h.deadlineMS)
}

func parseFrame(frame []byte) (frameHeader, []byte, error) {
	if len(frame) < headerBytes || frame[0] != magic || frame[1] != major {
		return frameHeader{}, nil, fmt.Errorf("%w: it begins with %x", errNoFrame, frame[:min(len(frame), 4)])
	}
	header := frameHeader{
		kind:       frame[2],
		requestID:  binary.BigEndian.Uint64(frame[4:]),
		deadlineMS: binary.BigEndian.Uint32(frame[12:]),
	}
	return header, frame[headerBytes:], nil
}
