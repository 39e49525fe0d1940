package zetcd

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	"zetcd/internal/zmtp"
)

// gateway is a fake member whose behavior is scripted by the test. It listens only on the loopback interface.
type gateway struct {
	endpoint string
	// handle is called for every frame after HELLO. The message is nil if the frame has no body.
	handle func(p *peer, h frameHeader, m Message)
	limits welcome

	mu    sync.Mutex
	hello []clientHello
}

// peer is the gateway's side of a session.
type peer struct {
	t    *testing.T
	conn *zmtp.Conn
}

var testHeader = ResponseHeader{Revision: 7, RaftTerm: 2}

func startGateway(t *testing.T, handle func(p *peer, h frameHeader, m Message)) *gateway {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	g := &gateway{endpoint: "tcp://" + listener.Addr().String(), handle: handle, limits: welcome{
		MemberName: "scripted", ServerVersion: "0.1.0", RequestBytesMax: 1000, TxnOpsMax: 128,
		RequestsInflightMax: 8, PingIntervalMS: 2000, DeadAfterMS: 60_000,
	}}
	var sessions sync.WaitGroup
	sessions.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			sessions.Go(func() { g.serve(t, conn) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		sessions.Wait()
	})
	return g
}

func (g *gateway) serve(t *testing.T, conn net.Conn) {
	defer conn.Close()
	c, err := zmtp.Handshake(context.Background(), conn, "ROUTER", nil, 1<<20)
	if err != nil {
		return // The client may leave at any time.
	}
	p := &peer{t, c}
	for {
		frame, err := c.Read()
		if err != nil {
			return
		}
		header, body, err := parseFrame(frame)
		if err != nil {
			t.Error(err)
			return
		}
		var m Message
		if len(body) > 0 {
			if m = readAny(t, body); m == nil {
				return
			}
		}
		if hello, ok := m.(*clientHello); ok {
			g.mu.Lock()
			g.hello = append(g.hello, *hello)
			g.mu.Unlock()
			p.send(frameWelcome, 0, &g.limits)
			continue
		}
		g.handle(p, header, m)
	}
}

func readAny(t *testing.T, body []byte) Message {
	c := coder{buf: body, reading: true}
	c.left = c.readLength()
	var tag int64
	c.int(&tag)
	m := newMessage(tag)
	if m == nil {
		t.Errorf("the client sends the tag %d", tag)
		return nil
	}
	if err := decode(body, m); err != nil {
		t.Error(err)
		return nil
	}
	return m
}

func (p *peer) send(kind byte, id uint64, m Message) {
	head := frameHeader{kind: kind, requestID: id}.appendTo(nil)
	_ = p.conn.Write(zmtp.AppendMessage(nil, head, appendMessage(nil, m)))
}

func (p *peer) refuse(id uint64, e *Error) {
	p.send(frameErr, id, &errorBody{Number: e.Number, Code: e.Code, Text: e.Text, Retry: int64(e.retry)})
}

func startClient(t *testing.T, config Config, gateways ...*gateway) *Client {
	t.Helper()
	for _, each := range gateways {
		config.Endpoints = append(config.Endpoints, each.endpoint)
	}
	setDefault(&config.Timeout, 20*time.Second)
	c, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// eventually polls until a condition is true. Use it when there is no event to wait on.
func eventually(t *testing.T, isTrue func() bool) {
	t.Helper()
	for deadline := time.Now().Add(20 * time.Second); !isTrue(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("it did not happen")
		}
	}
}
