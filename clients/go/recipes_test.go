package zetcd

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// shortTTL lets a loss be noticed soon, and still outlasts a busy machine.
const shortTTL = 6 * time.Second

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// turn is one call of a leader's function, which returns what the test sends to result.
type turn struct {
	context.Context
	own    *Ownership
	result chan<- error
}

// startLeading runs Lead, and returns its turns and its result.
func startLeading(ctx context.Context, t *testing.T, c *Client, name string, o LeadOptions) (<-chan turn, <-chan error) {
	turns, ended := make(chan turn, 1), make(chan error, 1)
	go func() {
		defer close(turns)
		ended <- c.Lead(ctx, name, o, func(ctx context.Context, own *Ownership) error {
			result := make(chan error)
			turns <- turn{ctx, own, result}
			select {
			case err := <-result:
				return err
			case <-t.Context().Done():
				return nil
			}
		})
	}()
	return turns, ended
}

func (u turn) expectCancellation(t *testing.T, cause error) {
	t.Helper()
	if <-u.Done(); !errors.Is(context.Cause(u), cause) {
		t.Errorf("the function was canceled by %v", context.Cause(u))
	}
}

func liveLeadAgain(t *testing.T, config Config, name string) {
	c := startClient(t, config)
	turns, ended := startLeading(t.Context(), t, c, name, LeadOptions{Value: "ann"})
	var token int64
	for _, depose := range []func(*Ownership) error{
		func(own *Ownership) error { _, err := c.Delete(t.Context(), own.Key); return err },
		func(own *Ownership) error { return startClient(t, config).Revoke(t.Context(), own.lease.ID) },
	} {
		u := <-turns
		leader := must(c.Leader(t.Context(), name))
		if u.own.Token <= token || leader.CreateRevision != u.own.Token || string(leader.Value) != "ann" {
			t.Errorf("after token %d, it has %d and the leader is %+v", token, u.own.Token, leader)
		}
		token = u.own.Token
		if err := depose(u.own); err != nil {
			t.Fatal(err)
		}
		u.expectCancellation(t, ErrLeaseLost)
		u.result <- errors.New("an echo")
	}
	failed := errors.New("the work failed")
	(<-turns).result <- failed
	if err := <-ended; err != failed {
		t.Errorf("Lead returns %v", err)
	}
	if _, err := c.Leader(t.Context(), name); !errors.Is(err, ErrElectionNoLeader) {
		t.Errorf("after the function has failed: %v", err)
	}
}

func liveSlowLeader(t *testing.T, config Config, name string) {
	c, other := startClient(t, config), startClient(t, config)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	turns, ended := startLeading(ctx, t, c, name, LeadOptions{TTL: shortTTL})
	slow := <-turns
	nextTurns, nextEnded := startLeading(t.Context(), t, other, name, LeadOptions{})
	cancel()
	slow.expectCancellation(t, context.Canceled)
	canceledAt := time.Now()
	eventually(t, func() bool { return time.Now().Add(slow.own.lease.remaining()).After(canceledAt.Add(shortTTL)) })
	if leader := must(c.Leader(t.Context(), name)); leader.CreateRevision != slow.own.Token || len(nextTurns) > 0 {
		t.Errorf("%+v leads while the function still runs", leader)
	}
	slow.result <- nil
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("Lead returns %v", err)
	}
	next := <-nextTurns
	_ = other.Close()
	next.expectCancellation(t, ErrClosed)
	next.result <- nil
	if err := <-nextEnded; !errors.Is(err, ErrClosed) {
		t.Errorf("Lead returns %v", err)
	}
}

func liveRegister(t *testing.T, config Config, key string) {
	c, changes := startClient(t, config), make(chan string, 10)
	r := must(c.Register(t.Context(), key, "here", RegisterOptions{
		TTL: shortTTL, OnLost: func() { changes <- "lost" }, OnRestored: func() { changes <- "restored" },
	}))
	expectReturn := func(lease int64, isSameLease bool) {
		t.Helper()
		if got := <-changes + " " + <-changes; got != "lost restored" || !r.IsRegistered() {
			t.Errorf("it was %s", got)
		}
		kv := must(c.Get(t.Context(), key)).KVs[0]
		if string(kv.Value) != "draining" || kv.Lease != r.LeaseID() || (kv.Lease == lease) != isSameLease {
			t.Errorf("%+v follows the lease %d", kv, lease)
		}
	}
	first := r.LeaseID()
	if err := r.Update(t.Context(), "draining"); err != nil || string(must(c.Get(t.Context(), key)).KVs[0].Value) != "draining" {
		t.Errorf("the value is not updated: %v", err)
	}
	if err := r.Update(t.Context(), strings.Repeat("x", 4<<20)); !errors.Is(err, ErrRequestTooLarge) {
		t.Errorf("a value that is too large: %v", err)
	}
	must(c.Delete(t.Context(), key))
	expectReturn(first, true)
	if err := c.Revoke(t.Context(), first); err != nil {
		t.Fatal(err)
	}
	expectReturn(first, false)
	must(c.Put(t.Context(), key, "detached"))
	if err := r.Close(t.Context()); err != nil || r.IsRegistered() || len(must(c.Get(t.Context(), key)).KVs) > 0 {
		t.Errorf("the key outlives Close, which says %v", err)
	}
	if err := r.Update(t.Context(), "late"); !errors.Is(err, ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

// logged collects the text of a client's warnings.
type logged struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logged) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (l *logged) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelWarn}))
}

func (l *logged) count(part string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), part)
}

func liveStranger(t *testing.T, config Config, name string) {
	var log logged
	other := startClient(t, config)
	config.Logger = log.logger()
	c := startClient(t, config)
	lease, holder := must(c.Lease(t.Context(), time.Minute)), must(other.Lease(t.Context(), time.Minute))
	must(holder.Lock(t.Context(), name))
	if _, err := lease.TryLock(t.Context(), name); !errors.Is(err, ErrLocked) || log.count("no contender's") > 0 {
		t.Errorf("behind a contender: %v, with %d warnings", err, log.count("no contender's"))
	}
	r := must(other.Register(t.Context(), name+"/host-1", "", RegisterOptions{}))
	turns, ended := startLeading(t.Context(), t, c, name, LeadOptions{})
	eventually(t, func() bool { return log.count("key="+name+"/host-1") > 0 })
	if err := holder.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := lease.TryLock(t.Context(), name); !errors.Is(err, ErrLocked) {
		t.Errorf("behind the registration: %v", err)
	}
	if err := r.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	(<-turns).result <- nil
	if err := <-ended; err != nil || log.count("no contender's") != 1 {
		t.Errorf("%v, with %d warnings", err, log.count("no contender's"))
	}
	must(other.Put(t.Context(), name+"-plain/key", ""))
	for range 2 {
		must(c.Leader(t.Context(), name+"-plain"))
	}
	if count := log.count("key=" + name + "-plain/key"); count != 1 {
		t.Errorf("%d warnings of a leader that is no contender", count)
	}
}

func TestARegistrationWritesAFailedUpdateLater(t *testing.T) {
	t.Parallel()
	var puts atomic.Int32
	written := make(chan string, 10)
	c := startClient(t, Config{}, startGateway(t, func(p *peer, h frameHeader, m Message) {
		switch m := m.(type) {
		case *LeaseGrantRequest:
			p.send(frameRes, h.requestID, &LeaseGrantResponse{Header: testHeader, ID: 11, TTL: 6})
		case *LeaseKeepAliveRequest:
			p.send(frameRes, h.requestID, &LeaseKeepAliveResponse{Header: testHeader, ID: 11, TTL: 60})
		case *RangeRequest:
			p.send(frameRes, h.requestID, &RangeResponse{Header: testHeader, KVs: []KeyValue{{Lease: 11}}})
		case *PutRequest:
			if n := puts.Add(1); n > 1 && n < 6 {
				p.refuse(h.requestID, ErrNoSpace)
				return
			}
			p.send(frameRes, h.requestID, &PutResponse{Header: testHeader})
			written <- string(m.Value)
		}
	}))
	r := must(c.Register(t.Context(), "a", "ready", RegisterOptions{}))
	if err := r.Update(t.Context(), "draining"); !errors.Is(err, ErrNoSpace) {
		t.Errorf("Update says %v", err)
	}
	if got := <-written + " " + <-written; got != "ready draining" {
		t.Errorf("it wrote %s", got)
	}
}

func TestARegistrationForgetsOverlappingUpdatesThatAreRefused(t *testing.T) {
	t.Parallel()
	refusals := make(chan func(), 2)
	c := startClient(t, Config{}, startGateway(t, func(p *peer, h frameHeader, m Message) {
		switch m := m.(type) {
		case *LeaseGrantRequest:
			p.send(frameRes, h.requestID, &LeaseGrantResponse{Header: testHeader, ID: 11, TTL: 600})
		case *PutRequest:
			if string(m.Value) == "refused" {
				refusals <- func() { p.refuse(h.requestID, ErrPermissionDenied) }
				return
			}
			p.send(frameRes, h.requestID, &PutResponse{Header: testHeader})
		}
	}))
	r, failures := must(c.Register(t.Context(), "a", "ready", RegisterOptions{})), make(chan error)
	var held []func()
	for range 2 {
		go func() { failures <- r.Update(t.Context(), "refused") }()
		held = append(held, <-refusals)
	}
	for _, refuse := range held {
		refuse()
		if err := <-failures; !errors.Is(err, ErrPermissionDenied) {
			t.Errorf("Update says %v", err)
		}
	}
	if got := *r.value(); got != "ready" {
		t.Errorf("a lost key would come back as %q", got)
	}
}

func TestLeadWarnsOnceWhenItKeepsFailing(t *testing.T) {
	t.Parallel()
	var log logged
	var afterWarning atomic.Int32
	c := startClient(t, Config{Logger: log.logger()}, startGateway(t, func(p *peer, h frameHeader, m Message) {
		if log.count("campaign failed") > 0 && afterWarning.Add(1) > 2 {
			p.refuse(h.requestID, ErrPermissionDenied)
		} else if m != nil {
			p.refuse(h.requestID, ErrNoSpace)
		}
	}))
	_, ended := startLeading(t.Context(), t, c, "e", LeadOptions{})
	if <-ended; log.count(ErrNoSpace.Text) != 1 {
		t.Errorf("it has warned %d times", log.count(ErrNoSpace.Text))
	}
}

func TestOnlyFailuresThatPersistAreAWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logged
		failures := must(New(Config{Logger: log.logger()})).newFailureLog("failed", "key", "a")
		for _, step := range []struct{ seconds, warnings int }{{4, 0}, {4, 0}, {60, 1}, {60, 2}} {
			for range step.seconds {
				failures.record(ErrNoSpace)
				time.Sleep(time.Second)
			}
			if failures.record(nil); log.count("failed") != step.warnings {
				t.Errorf("%+v: %d", step, log.count("failed"))
			}
		}
	})
}

func TestANewCacheWaitsForHiddenKeysAtOneMember(t *testing.T) {
	t.Parallel()
	var log logged
	var isHidden atomic.Bool
	isHidden.Store(true)
	var refusedSince atomic.Pointer[time.Time]
	hiding := func(p *peer, h frameHeader, m Message) {
		switch m.(type) {
		case *RangeRequest:
			if refusedSince.CompareAndSwap(nil, new(time.Now())); isHidden.Load() {
				p.refuse(h.requestID, ErrKeyHidden)
			} else {
				p.send(frameRes, h.requestID, &RangeResponse{Header: testHeader, KVs: []KeyValue{{Key: []byte("a")}}})
			}
			// This outlasts the timeout, and the time for which a client keeps any session.
			isHidden.Store(time.Since(*refusedSince.Load()) < 3*time.Second)
		case *watchCreateRequest:
			p.send(frameWatch, h.requestID, &WatchResponse{Header: testHeader, Created: true, Sequence: 1})
		}
	}
	first, second := startGateway(t, hiding), startGateway(t, hiding)
	c := startClient(t, Config{Timeout: 2 * time.Second, Logger: log.logger()}, first, second)
	if cache := must(c.CachePrefix(t.Context(), "a")); cache.Len() != 1 || log.count("session ended") > 0 {
		t.Errorf("it has %d keys, after %d sessions have ended", cache.Len(), log.count("session ended"))
	}
	if log.count("waits for hidden keys") != 1 {
		t.Errorf("it has warned %d times", log.count("waits for hidden keys"))
	}
}

// electing is a member at which every campaign wins. It answers renewals with renew.
func electing(t *testing.T, renew func(p *peer, id uint64)) *gateway {
	own := &RangeResponse{Header: testHeader, KVs: []KeyValue{{CreateRevision: testHeader.Revision}}}
	return startGateway(t, func(p *peer, h frameHeader, m Message) {
		switch m.(type) {
		case *LeaseGrantRequest:
			p.send(frameRes, h.requestID, &LeaseGrantResponse{Header: testHeader, ID: 11, TTL: 2})
		case *LeaseKeepAliveRequest:
			renew(p, h.requestID)
		case *LeaseRevokeRequest:
			p.refuse(h.requestID, ErrLeaseNotFound)
		case *PutRequest:
			p.send(frameRes, h.requestID, &PutResponse{Header: testHeader})
		case *RangeRequest:
			p.send(frameRes, h.requestID, own)
		case *TxnRequest:
			p.send(frameRes, h.requestID, &TxnResponse{Header: testHeader, Succeeded: true, Responses: []OperationResponse{own, own}})
		}
	})
}

func TestALeaderThatCannotRenewIsCanceledAndKeepsTrying(t *testing.T) {
	t.Parallel()
	renewals := make(chan struct{}, 1)
	c := startClient(t, Config{}, electing(t, func(*peer, uint64) { signal(renewals) }))
	turns, _ := startLeading(t.Context(), t, c, "e", LeadOptions{TTL: 2 * time.Second, Grace: 900 * time.Millisecond})
	u := <-turns
	u.expectCancellation(t, errLeaseUncertain)
	<-u.own.lease.Done()
	for range 3 { // Two may be from before the expiry.
		<-renewals
	}
	u.result <- nil
	if again := <-turns; again.own == nil {
		t.Error("it has not campaigned again")
	}
}

func TestALeaderIsCanceledOneGraceBeforeItsLeaseCanExpire(t *testing.T) {
	for grace, want := range map[time.Duration]time.Duration{0: 16 * time.Second, 9 * time.Second: 11 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			start, life := time.Now(), t.Context()
			lease := &Lease{life: life, ttl: defaultLeadTTL, expiry: start.Add(defaultLeadTTL)}
			leader := term{client: &Client{life: life}, lease: lease, options: LeadOptions{Grace: grace}}
			if err := leader.awaitDoubt(life); err != errLeaseUncertain || time.Since(start) != want {
				t.Errorf("with the grace %v: %v after %v", grace, err, time.Since(start))
			}
		})
	}
}

func TestARegistrationThatCannotRenewIsLost(t *testing.T) {
	t.Parallel()
	c, lost := startClient(t, Config{}, electing(t, func(*peer, uint64) {})), make(chan struct{})
	r := must(c.Register(t.Context(), "a", "", RegisterOptions{OnLost: func() {
		_ = c.Close()
		close(lost)
	}}))
	if <-lost; r.remaining() > 0 {
		t.Errorf("it was lost with %v left", r.remaining())
	}
}

func TestLeadOutlastsAStandbyButNotADenial(t *testing.T) {
	refusals := make(chan *Error, 3)
	for _, each := range []*Error{ErrIsStandby, ErrUnknownOutcome, ErrPermissionDenied} {
		refusals <- each
	}
	c := startClient(t, Config{}, startGateway(t, func(p *peer, h frameHeader, m Message) {
		if _, ok := m.(*LeaseGrantRequest); ok {
			p.refuse(h.requestID, <-refusals)
		}
	}))
	if _, ended := startLeading(t.Context(), t, c, "e", LeadOptions{}); !errors.Is(<-ended, ErrPermissionDenied) {
		t.Errorf("Lead has ended with %d refusals to go", len(refusals))
	}
}

func TestRecipesRefuseBadOptions(t *testing.T) {
	c := startClient(t, Config{}, startGateway(t, func(_ *peer, _ frameHeader, m Message) { t.Errorf("it sends %T", m) }))
	work := func(context.Context, *Ownership) error { return nil }
	_, bareTTL := c.Register(t.Context(), "a", "", RegisterOptions{TTL: 10})
	for i, err := range []error{
		bareTTL,
		c.Lead(t.Context(), "e", LeadOptions{}, nil),
		c.Lead(t.Context(), "e", LeadOptions{TTL: 10}, work),
		c.Lead(t.Context(), "e", LeadOptions{Grace: 2}, work),
		c.Lead(t.Context(), "e", LeadOptions{Grace: -time.Second}, work),
		c.Lead(t.Context(), "e", LeadOptions{Grace: 10 * time.Second}, work),
	} {
		if e, ok := errors.AsType[*Error](err); !ok || e.Code != codeInvalidArgument {
			t.Errorf("case %d: %v", i, err)
		}
	}
}
