package zetcd

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
)

func put(revision int64) []Event {
	return []Event{{KV: KeyValue{Key: []byte("a"), ModRevision: revision}}}
}

func TestAWatchGoesOnInTheNextSession(t *testing.T) {
	var sessions atomic.Int64
	g := startGateway(t, func(p *peer, h frameHeader, m Message) {
		create, ok := m.(*watchCreateRequest)
		if !ok {
			return
		}
		p.send(frameWatch, h.requestID, &WatchResponse{Header: testHeader, Sequence: 1, Created: true})
		next := max(create.StartRevision, 8)
		p.send(frameWatch, h.requestID, &WatchResponse{
			Header: ResponseHeader{Revision: next}, Sequence: 2, Events: put(next),
		})
		if sessions.Add(1) < 4 {
			p.send(frameGoaway, 0, &goAway{Reason: "test"})
		}
	})
	c := startClient(t, Config{}, g)
	w, err := c.Watch(t.Context(), "a", WithPrefix())
	if err != nil {
		t.Fatal(err)
	}
	want := int64(8)
	for event, err := range w.Events(t.Context()) {
		if err != nil || event.KV.ModRevision != want {
			t.Fatalf("revision %d instead of %d, %v", event.KV.ModRevision, want, err)
		}
		if want++; want == 12 {
			break
		}
	}
	if w.Revision() != 11 {
		t.Errorf("the watch has everything up to %d", w.Revision())
	}
}

// A member that exceeds its flow-control credit must not be able to exhaust the client's memory.
func TestAFloodEndsTheSession(t *testing.T) {
	var streams atomic.Int64
	again := make(chan int64, 10)
	g := startGateway(t, func(p *peer, h frameHeader, m Message) {
		create, ok := m.(*watchCreateRequest)
		if !ok {
			return
		}
		again <- create.StartRevision
		p.send(frameWatch, h.requestID, &WatchResponse{Header: testHeader, Sequence: 1, Created: true})
		if streams.Add(1) > 1 {
			return
		}
		for i := range int64(2 * creditMessages) {
			p.send(frameWatch, h.requestID, &WatchResponse{
				Header: ResponseHeader{Revision: 8 + i}, Sequence: 2 + i, Events: put(8 + i),
			})
		}
	})
	c := startClient(t, Config{}, g)
	w, err := c.Watch(t.Context(), "a")
	if err != nil {
		t.Fatal(err)
	}
	<-again
	eventually(t, func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return w.session == nil
	})
	for range creditMessages - 1 {
		if _, err := w.Next(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if start := <-again; start != 7+creditMessages {
		t.Errorf("the watch resumes at %d", start)
	}
}

func TestWhyAWatchEnds(t *testing.T) {
	for name, test := range map[string]struct {
		response WatchResponse
		want     error
	}{
		"compacted": {WatchResponse{Canceled: true, CompactRevision: 5}, ErrCompacted},
		"refused":   {WatchResponse{Canceled: true, Created: true, CancelReason: "rpc error: desc = " + ErrPermissionDenied.Text}, ErrPermissionDenied},
		"unknown":   {WatchResponse{Canceled: true, CancelReason: "?"}, ErrWatchCanceled},
	} {
		t.Run(name, func(t *testing.T) {
			g := startGateway(t, func(p *peer, h frameHeader, m Message) {
				if _, ok := m.(*watchCreateRequest); ok {
					test.response.Sequence = 1
					p.send(frameWatch, h.requestID, &test.response)
				}
			})
			_, err := startClient(t, Config{}, g).Watch(t.Context(), "a")
			e, ok := errors.AsType[*Error](err)
			if !errors.Is(err, test.want) || !ok || e.CompactRevision != test.response.CompactRevision {
				t.Errorf("it ends with %v", err)
			}
		})
	}
}

func TestNextEndsWithItsContext(t *testing.T) {
	g := startGateway(t, func(p *peer, h frameHeader, m Message) {
		if _, ok := m.(*watchCreateRequest); ok {
			p.send(frameWatch, h.requestID, &WatchResponse{Header: testHeader, Sequence: 1, Created: true})
		}
	})
	w, err := startClient(t, Config{}, g).Watch(t.Context(), "a")
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := w.Next(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("it ends with %v", err)
	}
	w.Close()
	if _, err := w.Next(t.Context()); !errors.Is(err, ErrClosed) {
		t.Errorf("a closed watch says %v", err)
	}
}

func TestALoopThatIsLeftLosesNoEvent(t *testing.T) {
	g := startGateway(t, func(p *peer, h frameHeader, m Message) {
		if _, ok := m.(*watchCreateRequest); ok {
			p.send(frameWatch, h.requestID, &WatchResponse{Header: testHeader, Sequence: 1, Created: true})
			p.send(frameWatch, h.requestID, &WatchResponse{
				Header: ResponseHeader{Revision: 12}, Sequence: 2, Events: slices.Concat(put(8), put(8), put(10), put(11)),
			})
		}
	})
	w, err := startClient(t, Config{}, g).Watch(t.Context(), "a")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []struct{ event, read int64 }{{8, 7}, {8, 9}, {10, 10}} {
		for event, err := range w.Events(t.Context()) {
			if err != nil || event.KV.ModRevision != want.event || w.Revision() != want.read {
				t.Fatalf("event %d, read up to %d, %v; want %v", event.KV.ModRevision, w.Revision(), err, want)
			}
			break
		}
	}
	if rest, err := w.Next(t.Context()); err != nil || len(rest.Events) != 1 || w.Revision() != 12 {
		t.Errorf("%+v, read up to %d, %v", rest, w.Revision(), err)
	}
}

func TestRequestedProgressIsShown(t *testing.T) {
	g := startGateway(t, func(p *peer, h frameHeader, m Message) {
		switch m.(type) {
		case *watchCreateRequest:
			p.send(frameWatch, h.requestID, &WatchResponse{Header: testHeader, Sequence: 1, Created: true})
			p.send(frameWatch, h.requestID, &WatchResponse{Header: ResponseHeader{Revision: 20}, Sequence: 2, WatchID: wholeStream})
		case *StatusRequest:
			p.send(frameRes, h.requestID, &StatusResponse{})
			p.send(frameWatch, 1, &WatchResponse{Header: ResponseHeader{Revision: 30}, Sequence: 3, WatchID: wholeStream})
		}
	})
	c := startClient(t, Config{}, g)
	w, err := c.Watch(t.Context(), "a")
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, func() bool { return w.Revision() == 20 })
	w.RequestProgress()
	if _, err := Do(t.Context(), c, &StatusRequest{}); err != nil {
		t.Fatal(err)
	}
	if progress, err := w.Next(t.Context()); err != nil || progress.Header.Revision != 30 {
		t.Errorf("%+v, %v", progress, err)
	}
}
