package zetcd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"
)

func TestManyCallersShareASession(t *testing.T) {
	g := startGateway(t, func(p *peer, h frameHeader, m Message) {
		if get, ok := m.(*RangeRequest); ok {
			p.send(frameRes, h.requestID, &RangeResponse{Header: testHeader, KVs: []KeyValue{{Key: get.Key, Value: get.Key}}})
		}
	})
	c := startClient(t, Config{}, g)
	var callers sync.WaitGroup
	for i := range 50 { // More than the member takes at once.
		callers.Go(func() {
			for j := range 20 {
				key := fmt.Sprintf("%d/%d", i, j)
				found, err := c.Get(t.Context(), key)
				if err != nil || string(found.KVs[0].Value) != key {
					t.Errorf("%s: %+v, %v", key, found, err)
				}
			}
		})
	}
	callers.Wait()
	if len(g.hello) != 1 {
		t.Errorf("%d sessions", len(g.hello))
	}
}

func TestAPutWithoutAnswerMayHaveHappened(t *testing.T) {
	canceled := make(chan uint64, 1)
	g := startGateway(t, func(p *peer, h frameHeader, m Message) {
		if _, ok := m.(*DeleteRangeRequest); ok {
			p.send(frameRes, h.requestID, &DeleteRangeResponse{Header: testHeader})
		}
		if h.kind == frameCancel {
			canceled <- h.requestID
		}
	})
	c := startClient(t, Config{}, g)
	if _, err := c.Delete(t.Context(), "a"); err != nil { // This opens the session.
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()
	_, err := c.Put(ctx, "a", "1")
	if !MayHaveHappened(err) || CanRetry(err) || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the put says %v", err)
	}
	<-canceled
	ctx, cancel = context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := c.Get(ctx, "a"); MayHaveHappened(err) || !CanRetry(err) {
		t.Errorf("the get says %v", err)
	}
}

func TestWhatWasNeverSentChangedNothing(t *testing.T) {
	g := startGateway(t, func(_ *peer, h frameHeader, _ Message) {
		if h.kind == frameReq {
			t.Error("a request was sent")
		}
	})
	c := startClient(t, Config{}, g)
	if _, err := c.Put(t.Context(), "a", strings.Repeat("x", 1000)); !errors.Is(err, ErrRequestTooLarge) || MayHaveHappened(err) {
		t.Errorf("a large put says %v", err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() {
		for connection, err := listener.Accept(); err == nil; connection, err = listener.Accept() {
			_ = connection.Close()
		}
	}()
	address := listener.Addr().String()
	gone := startClient(t, Config{Timeout: time.Second, Endpoints: []string{address}})
	if _, err := gone.Put(t.Context(), "a", "1"); !errors.Is(err, ErrNotConnected) || MayHaveHappened(err) {
		t.Errorf("without a member a put says %v", err)
	} else if strings.Count(err.Error(), "not connected") != 1 || !strings.Contains(err.Error(), address) {
		t.Errorf("it is not clear why: %v", err)
	}
}

func TestCloseEndsEverything(t *testing.T) {
	arrived := make(chan struct{}, 2)
	g := startGateway(t, func(p *peer, h frameHeader, m Message) {
		switch m.(type) {
		case *watchCreateRequest:
			p.send(frameWatch, h.requestID, &WatchResponse{Header: testHeader, Sequence: 1, Created: true})
		case *PutRequest, *RangeRequest:
			arrived <- struct{}{}
		}
	})
	c := startClient(t, Config{}, g)
	w, err := c.Watch(t.Context(), "a")
	if err != nil {
		t.Fatal(err)
	}
	ends := make(chan error, 3)
	go func() { _, err := c.Put(t.Context(), "a", "1"); ends <- err }()
	go func() { _, err := c.Get(t.Context(), "a"); ends <- err }()
	go func() { _, err := w.Next(t.Context()); ends <- err }()
	<-arrived
	<-arrived
	if err := c.Close(); err != nil {
		t.Error(err)
	}
	for range 3 {
		if err := <-ends; !errors.Is(err, ErrClosed) {
			t.Errorf("it ends with %v", err)
		}
	}
	if _, err := c.Get(t.Context(), "a"); !errors.Is(err, ErrClosed) {
		t.Errorf("a closed client says %v", err)
	}
}

func TestWhoIsRefusedLogsInAgain(t *testing.T) {
	var mu sync.Mutex
	logins, isValid := 0, false
	g := startGateway(t, func(p *peer, h frameHeader, m Message) {
		mu.Lock()
		defer mu.Unlock()
		switch m := m.(type) {
		case *AuthenticateRequest:
			if m.Password != "right" {
				p.refuse(h.requestID, ErrAuthFailed)
				return
			}
			logins++
			isValid = logins > 1 // The first token ends at once.
			p.send(frameRes, h.requestID, &AuthenticateResponse{Header: testHeader, Token: "token"})
		case *PutRequest:
			if !isValid {
				p.refuse(h.requestID, ErrInvalidAuthToken)
				return
			}
			p.send(frameRes, h.requestID, &PutResponse{Header: testHeader})
		}
	})
	c := startClient(t, Config{Username: "ann", Password: "right"}, g)
	if _, err := c.Put(t.Context(), "a", "1"); err != nil || logins != 2 {
		t.Errorf("%v after %d log-ins", err, logins)
	}
	stranger := startClient(t, Config{Username: "ann", Password: "wrong"}, g)
	if _, err := stranger.Put(t.Context(), "a", "1"); !errors.Is(err, ErrAuthFailed) || CanRetry(err) {
		t.Errorf("with a wrong password a put says %v", err)
	}
	isValid = false
	nobody := startClient(t, Config{}, g)
	if _, err := nobody.Put(t.Context(), "a", "1"); !errors.Is(err, ErrInvalidAuthToken) {
		t.Errorf("without a password a put says %v", err)
	}
}

func TestEndpoints(t *testing.T) {
	found, err := parseEndpoints([]string{"tcp://db1:1", "db2", "[::1]", "db1:1"})
	if err != nil || strings.Join(found, " ") != "db1:1 db2:2382 [::1]:2382" {
		t.Errorf("%v, %v", found, err)
	}
	for _, bad := range []string{"", "http://db1:2379", "tcp://db1:0", "tcp://db1:70000", "tcp://:1", "tcp://a:b:c"} {
		if found, err := parseEndpoints([]string{bad}); err == nil {
			t.Errorf("%q became %q", bad, found)
		}
	}
}

func TestPrefixBecomesRange(t *testing.T) {
	for prefix, want := range map[string][2]string{
		"ab": {"ab", "ac"}, "a\xff": {"a\xff", "b"}, "\xff": {"\xff", "\x00"}, "": {"\x00", "\x00"},
		"a\x80": {"a\x80", "a\x81"}, "\xfe\xff": {"\xfe\xff", "\xff"},
	} {
		if r := OpGet(prefix, WithPrefix()); string(r.Key) != want[0] || string(r.RangeEnd) != want[1] {
			t.Errorf("%q became %q, %q", prefix, r.Key, r.RangeEnd)
		}
	}
}
