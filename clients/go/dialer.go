package zetcd

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"zetcd/internal/zmtp"
)

const (
	// reconnectPause is the delay after every member has been tried without success. It doubles with each further
	// round.
	reconnectPause    = 50 * time.Millisecond
	reconnectPauseMax = time.Second
	// goawaySpread is the interval over which clients spread their reconnects when their member shuts down.
	goawaySpread = 100 * time.Millisecond
	// goawayPauseMax caps the reconnect delay that a member can request.
	goawayPauseMax = 10 * time.Second
)

// dialer decides which member to connect to next, and when. It is guarded by Client.mu.
type dialer struct {
	isRunning bool
	// waiting is the number of calls that are waiting for a session.
	waiting int
	// changed is closed and replaced to wake the calls that are waiting for a session.
	changed chan struct{}
	// verdict is the latest error that caused all waiting calls to fail, and verdicts counts such errors.
	verdict  error
	verdicts int

	membership
	// round holds the preferred addresses that this round has not tried yet. Its spare follows if isSpareDue is true.
	round      []string
	isSpareDue bool
	left       string // the address of the last session
	failures   int    // in a row, without an answer between them
	notUntil   time.Time
	// pauses holds the time until which a member asked to be left alone, and refusals why it will never have this client.
	pauses   map[string]time.Time
	refusals map[string]error
	// lastErr is what a call that finds no session reports.
	lastErr            error
	isLastErrPreferred bool
	// hasServed is true once a session has been established, which shows that the endpoints and keys were valid.
	hasServed bool
}

func newDialer(config Config) dialer {
	return dialer{
		changed: make(chan struct{}), membership: newMembership(config),
		pauses: map[string]time.Time{}, refusals: map[string]error{},
	}
}

// next returns the next member to try and how long to wait before connecting.
func (d *dialer) next(now time.Time) (string, time.Duration) {
	waitFor := func(address string) time.Duration { return max(d.pauses[address].Sub(now), 0) }
	shortest := waitFor(d.preferred[0])
	for _, each := range d.all() {
		shortest = min(shortest, waitFor(each))
	}
	address := d.take()
	for waitFor(address) > shortest+goawaySpread { // Pass over a member that asked for time.
		address = d.take()
	}
	pause := max(d.notUntil.Sub(now), waitFor(address))
	if length := len(d.preferred) + min(len(d.spares), 1); d.failures > 0 && d.failures%length == 0 {
		pause = max(pause, backoff(reconnectPause, reconnectPauseMax, d.failures/length-1))
	}
	return address, pause
}

// take returns the round's next address, and begins another round if necessary.
func (d *dialer) take() string {
	if len(d.round) == 0 && d.isSpareDue {
		d.isSpareDue = false
		if spare, ok := d.takeSpare(); ok {
			return spare
		}
	}
	if len(d.round) == 0 {
		d.round, d.isSpareDue = d.inTurn(d.left), true
	}
	address := d.round[0]
	d.round = d.round[1:]
	return address
}

// served records an answer. A session without one does not end the round, so that the spares get their turn.
func (d *dialer) served() {
	d.failures = 0
	d.endRound()
}

func (d *dialer) endRound() { d.round, d.isSpareDue = nil, false }

// failed records that a connection attempt failed or that a connection was lost.
func (d *dialer) failed(address string, err error, moves bool) {
	d.explain(address, err)
	d.failures++
	if !moves {
		d.round = slices.Insert(d.round, 0, address)
	}
}

// explain records why there is no session. The error of a spare does not replace that of a preferred address.
func (d *dialer) explain(address string, err error) {
	if isPreferred := d.isPreferred(address); isPreferred || !d.isLastErrPreferred {
		d.lastErr, d.isLastErrPreferred = err, isPreferred
	}
}

// choose makes a member the next one, without a backoff, once the end of the current session is recorded by failed.
func (d *dialer) choose(address string) {
	d.round, d.isSpareDue, d.failures = []string{address}, false, -1
}

// learn takes a member list, and forgets the addresses that are gone.
func (d *dialer) learn(source string, members []Member, now time.Time) {
	d.membership.learn(source, members, now)
	d.endRound()
	known := d.all()
	maps.DeleteFunc(d.pauses, func(address string, _ time.Time) bool { return !slices.Contains(known, address) })
}

// finalRefusal records a failed attempt's error. It returns a refusal if no member will ever accept the client.
func (d *dialer) finalRefusal(address string, err error) error {
	if refusal, ok := errors.AsType[*Error](err); ok && refusal.retry == RetryNever {
		d.refusals[address] = err
	}
	if slices.ContainsFunc(d.preferred, func(each string) bool { return d.refusals[each] == nil }) {
		return nil
	}
	if len(d.spares) == 0 {
		return d.refusals[address]
	}
	if d.isPreferred(address) {
		return nil // The round's spare has not failed yet.
	}
	return d.refusals[d.preferred[0]]
}

// backoff returns a delay that doubles with each attempt. Half of the delay is random jitter.
func backoff(first, longest time.Duration, attempts int) time.Duration {
	pause := min(first<<min(attempts, 20), longest)
	return pause/2 + rand.N(pause/2+1)
}

// ready returns the active session, waiting for one to be established if necessary.
func (c *Client) ready(ctx context.Context) (*session, error) {
	if s := c.current.Load(); s != nil {
		return s, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.dialer.waiting++
	defer func() { c.dialer.waiting-- }()
	verdicts := c.dialer.verdicts
	for {
		switch {
		case c.closed:
			return nil, failure(ErrClosed, codeUnavailable, RetrySafe)
		case c.dialer.verdicts != verdicts:
			return nil, c.dialer.verdict
		case c.session != nil:
			return c.session, nil
		}
		c.connectIfWanted()
		changed := c.dialer.changed
		c.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
		c.mu.Lock()
		if ctx.Err() != nil && c.session == nil && c.dialer.verdicts == verdicts {
			return nil, c.notConnected(ctx.Err())
		}
	}
}

// notConnected returns the error for a call that timed out while waiting for a session.
func (c *Client) notConnected(cause error) error {
	err := failure(ErrNotConnected, codeUnavailable, RetrySafe)
	err.cause = errors.Join(ErrNotConnected, cause)
	if last := c.dialer.lastErr; last != nil {
		err.Detail = strings.TrimPrefix(last.Error(), err.Text+": ")
		if refusal, ok := errors.AsType[*zmtp.Refusal](last); ok {
			err.cause = errors.Join(err.cause, refusal)
		}
	}
	return err
}

// wakeWaiting wakes all calls that are waiting for a session.
func (c *Client) wakeWaiting() {
	close(c.dialer.changed)
	c.dialer.changed = make(chan struct{})
}

// failWaiting fails all calls and watches that are waiting for a session. It is used when no session can ever be
// established.
func (c *Client) failWaiting(err error) {
	c.dialer.verdict = err
	c.dialer.verdicts++
	clear(c.dialer.refusals)
	for w := range c.watches {
		w.fail(err)
	}
	c.wakeWaiting()
}

func (c *Client) connectIfWanted() {
	if !c.dialer.isRunning && !c.closed && c.session == nil && c.isWanted() {
		c.dialer.isRunning = true
		c.workers.Go(c.connect)
	}
}

func (c *Client) isWanted() bool { return c.dialer.waiting > 0 || len(c.watches) > 0 }

// connect tries each member in turn until a session is established or no longer needed.
func (c *Client) connect() {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer func() { c.dialer.isRunning = false }()
	for !c.closed && c.isWanted() {
		address, pause := c.dialer.next(time.Now())
		token := c.token
		c.mu.Unlock()
		sleep(c.life, pause)
		s, err := c.open(address, token)
		c.mu.Lock()
		if err == nil && c.closed {
			s.finish(failure(ErrClosed, codeUnavailable, RetrySafe), false)
		}
		if err == nil {
			err = s.err // It may have ended already.
		}
		if err != nil {
			if c.notOpened(address, err) {
				return
			}
			continue
		}
		c.opened(s)
		return
	}
}

// opened makes a new session available to calls and watches.
func (c *Client) opened(s *session) {
	c.session = s
	c.current.Store(s)
	c.dialer.hasServed, c.dialer.left, c.dialer.isLastErrPreferred = true, s.address, false
	clear(c.dialer.refusals)
	c.fences.isAvailable = len(s.limits.FenceSecret) > 0 && slices.Contains(s.limits.Features, featureFence)
	c.config.Logger.Info("session opened", "endpoint", s.address, "fence", c.fences.isAvailable)
	for w := range c.watches {
		w.openIfDue()
	}
	if first := c.dialer.opened(s.address, s.limits.ClusterID, time.Now()); c.asksForMembers {
		c.workers.Go(func() { s.followMembers(first) })
	}
	c.wakeWaiting()
}

// notOpened records a failure to open a session with a member. If no member will ever accept the client, it fails
// all waiting calls and returns true.
func (c *Client) notOpened(address string, err error) bool {
	c.dialer.failed(address, err, !errors.Is(err, ErrSessionExpired))
	if !c.closed {
		c.config.Logger.Warn("connection failed", "endpoint", address, "error", err)
	}
	if isAboutLogin(err) {
		c.token = ""
	}
	if login, ok := errors.AsType[*loginError](err); ok {
		c.failWaiting(login.cause) // The members agree on passwords.
		return true
	}
	refusal := c.dialer.finalRefusal(address, err)
	if refusal != nil {
		c.failWaiting(refusal)
	}
	return refusal != nil
}

// loginError indicates that the cluster rejected the user's credentials.
type loginError struct{ cause error }

func (e *loginError) Error() string { return e.cause.Error() }

func sleep(ctx context.Context, pause time.Duration) {
	if pause <= 0 {
		return
	}
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
