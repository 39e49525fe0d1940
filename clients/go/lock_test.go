package zetcd

import (
	"context"
	"errors"
	"testing"
	"time"
)

// queue starts a fake member with a single lock. An earlier contender holds the lock until the client watches that
// contender's key.
func queue(t *testing.T) (*gateway, chan Message) {
	changes := make(chan Message, 10)
	own := KeyValue{Key: []byte("job/b"), CreateRevision: 9}
	other := KeyValue{Key: []byte("job/a"), CreateRevision: 5}
	isDeleted := false
	return startGateway(t, func(p *peer, h frameHeader, m Message) {
		var response Message
		switch m := m.(type) {
		case *LeaseGrantRequest:
			response = &LeaseGrantResponse{Header: testHeader, ID: 11, TTL: 60}
		case *TxnRequest:
			changes <- m.Success[0]
			first := other
			if isDeleted {
				first = own
			}
			response = &TxnResponse{Header: ResponseHeader{Revision: 9}, Succeeded: true, Responses: []OperationResponse{
				&PutResponse{}, &RangeResponse{KVs: []KeyValue{first}},
			}}
		case *RangeRequest:
			found := &RangeResponse{Header: ResponseHeader{Revision: 9}}
			if string(m.Key) == "job/b" {
				found.KVs = []KeyValue{own}
			} else if !isDeleted && m.MaxCreateRevision == 8 {
				found.KVs = []KeyValue{other}
			}
			response = found
		case *watchCreateRequest:
			if string(m.Key) != "job/a" || m.StartRevision != 10 {
				t.Errorf("it waits for %s from %d on", m.Key, m.StartRevision)
			}
			p.send(frameWatch, h.requestID, &WatchResponse{Header: testHeader, Sequence: 1, Created: true})
			isDeleted = true
			p.send(frameWatch, h.requestID, &WatchResponse{
				Header: ResponseHeader{Revision: 10}, Sequence: 2, Events: []Event{{Type: EventTypeDelete, KV: other}},
			})
			return
		case *LeaseRevokeRequest:
			response = &LeaseRevokeResponse{Header: testHeader}
		default:
			return
		}
		p.send(frameRes, h.requestID, response)
	}), changes
}

func TestALockIsWaitedFor(t *testing.T) {
	g, changes := queue(t)
	lease, err := startClient(t, Config{}, g).Lease(t.Context(), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	lock, err := lease.Lock(t.Context(), "job")
	if err != nil || lock.Token != 9 || lock.Key != "job/b" {
		t.Fatalf("%+v, %v", lock, err)
	}
	if created := (<-changes).(*PutRequest); created.Lease != 11 {
		t.Errorf("the key hangs on %d", created.Lease)
	}
	if _, err := lease.Lock(t.Context(), "job"); !errors.Is(err, ErrInUse) {
		t.Errorf("the second lock says %v", err)
	}
	if err := lock.Release(t.Context()); err != nil {
		t.Error(err)
	}
	if deleted := (<-changes).(*DeleteRangeRequest); string(deleted.Key) != "job/b" {
		t.Errorf("it deletes %s", deleted.Key)
	}
	if err := lease.Close(t.Context()); err != nil {
		t.Error(err)
	}
	<-lease.Done()
	if _, err := lease.Lock(t.Context(), "job"); !errors.Is(err, ErrLeaseLost) {
		t.Errorf("without a lease a lock says %v", err)
	}
}

func TestWhoDoesNotGetALockLeavesTheQueue(t *testing.T) {
	g, changes := queue(t)
	lease, err := startClient(t, Config{}, g).Lease(t.Context(), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := lease.TryLock(t.Context(), "job"); !errors.Is(err, ErrLocked) {
		t.Errorf("TryLock says %v", err)
	}
	<-changes
	if deleted, ok := (<-changes).(*DeleteRangeRequest); !ok || string(deleted.Key) != "job/b" {
		t.Errorf("the key stays")
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := lease.Lock(ctx, "job"); !errors.Is(err, context.Canceled) {
		t.Errorf("Lock says %v", err)
	}
}

func TestARefusedRepetitionLeavesTheOutcomeUnknown(t *testing.T) {
	retry := RetryUnknown
	g := startGateway(t, func(p *peer, h frameHeader, m Message) {
		if _, ok := m.(*TxnRequest); ok {
			p.send(frameErr, h.requestID, &errorBody{Text: "no", Retry: int64(retry)})
			retry = RetryNever
		}
	})
	c := startClient(t, Config{}, g)
	if _, err := c.transact(t.Context(), c.Txn().Then(OpDelete("a")), nil); !MayHaveHappened(err) {
		t.Errorf("it says %v", err)
	}
}

// heldLock grants a new lease, acquires a lock with it, and returns both.
func heldLock(t *testing.T, c *Client) (*Lease, *Ownership) {
	t.Helper()
	lease, err := c.Lease(t.Context(), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	lock, err := lease.Lock(t.Context(), "job")
	if err != nil || !lock.IsHeld() {
		t.Fatalf("%+v, %v", lock, err)
	}
	return lease, lock
}

func TestAReleaseContinuesAfterItsContextHasEnded(t *testing.T) {
	g, changes := queue(t)
	lease, lock := heldLock(t, startClient(t, Config{}, g))
	<-changes
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_ = lock.Release(ctx)
	if lock.IsHeld() {
		t.Error("it is still held")
	}
	if _, err := lease.Lock(t.Context(), "job"); err != nil {
		t.Errorf("the next lock says %v", err)
	}
	if _, ok := (<-changes).(*DeleteRangeRequest); !ok {
		t.Error("the key was not deleted before the next attempt")
	}
}

func TestALockIsNotHeldBeyondItsLease(t *testing.T) {
	for name, end := range map[string]func(*Lease){
		"revoked by its id": func(l *Lease) { _ = l.client.Revoke(t.Context(), l.ID) },
		"client closed":     func(l *Lease) { _ = l.client.Close() },
		"process paused": func(l *Lease) {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.expiry = time.Now()
		},
	} {
		g, _ := queue(t)
		lease, lock := heldLock(t, startClient(t, Config{}, g))
		if end(lease); lock.IsHeld() {
			t.Errorf("%s: it is still held", name)
		}
		<-lease.Done()
	}
}

func TestALeaseIsRevokedAfterItsContextHasEnded(t *testing.T) {
	g, _ := queue(t)
	lease, _ := heldLock(t, startClient(t, Config{}, g))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	// On a busy machine the grace period may pass, but Close must not give up because of ctx.
	if err := lease.Close(ctx); err != nil && !MayHaveHappened(err) {
		t.Errorf("the revocation was not sent: %v", err)
	}
}

func TestAReleaseThatIsInterruptedByCloseMayHaveHappened(t *testing.T) {
	sent := make(chan struct{}, 1)
	c := startClient(t, Config{}, startGateway(t, func(p *peer, h frameHeader, m Message) {
		switch m := m.(type) {
		case *LeaseGrantRequest:
			p.send(frameRes, h.requestID, &LeaseGrantResponse{Header: testHeader, ID: 11, TTL: 60})
		case *TxnRequest:
			if len(m.Failure) == 0 {
				sent <- struct{}{}
				return
			}
			own := &RangeResponse{KVs: []KeyValue{{CreateRevision: 9}}}
			p.send(frameRes, h.requestID, &TxnResponse{Header: testHeader, Responses: []OperationResponse{own, own}})
		}
	}))
	_, lock := heldLock(t, c)
	go func() {
		<-sent
		_ = c.Close()
	}()
	if err := lock.Release(t.Context()); !MayHaveHappened(err) {
		t.Errorf("Release returns %v", err)
	}
}
