package zetcd

import (
	"context"
	"errors"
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

	position int // of the next member to try
	failures int // in a row, without an answer between them
	notUntil time.Time
	members  []memberState
	lastErr  error
	// hasServed is true once a session has been established, which shows that the endpoints and keys were valid.
	hasServed bool
}

// memberState holds the dialer's state for one endpoint.
type memberState struct {
	notUntil time.Time // it asked to be left alone until then
	refusal  error     // why it will never have this client
}

func newDialer(members int) dialer {
	return dialer{changed: make(chan struct{}), members: make([]memberState, members)}
}

// next returns the next member to try and how long to wait before connecting.
func (d *dialer) next(now time.Time) (int, time.Duration) {
	chosen := d.position % len(d.members)
	for i := range d.members {
		candidate := (d.position + i) % len(d.members)
		if !d.members[candidate].notUntil.After(now) {
			chosen = candidate
			break
		}
		if d.members[candidate].notUntil.Before(d.members[chosen].notUntil) {
			chosen = candidate
		}
	}
	d.position = chosen
	pause := max(d.notUntil.Sub(now), d.members[chosen].notUntil.Sub(now), 0)
	if rounds := d.failures / len(d.members); rounds > 0 {
		pause = max(pause, backoff(reconnectPause, reconnectPauseMax, rounds-1))
	}
	return chosen, pause
}

// failed records that a connection attempt failed or that a connection was lost.
func (d *dialer) failed(err error, moves bool) {
	d.lastErr = err
	d.failures++
	if moves {
		d.position++
	}
}

// choose makes a member the next one, without a backoff, once the end of the current session is recorded by failed.
func (d *dialer) choose(member int) {
	d.position, d.failures = member-1, -1
}

func (d *dialer) forgetRefusals() {
	for i := range d.members {
		d.members[i].refusal = nil
	}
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
	c.dialer.forgetRefusals()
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
		member, pause := c.dialer.next(time.Now())
		token := c.token
		c.mu.Unlock()
		sleep(c.life, pause)
		s, err := c.open(member, token)
		c.mu.Lock()
		if err == nil && c.closed {
			s.finish(failure(ErrClosed, codeUnavailable, RetrySafe), false)
		}
		if err == nil {
			err = s.err // It may have ended already.
		}
		if err != nil {
			if c.notOpened(member, err) {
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
	c.dialer.hasServed = true
	c.dialer.forgetRefusals()
	c.fences.isAvailable = len(s.limits.FenceSecret) > 0 && slices.Contains(s.limits.Features, featureFence)
	c.config.Logger.Info("session opened", "endpoint", c.config.Endpoints[s.member], "fence", c.fences.isAvailable)
	for w := range c.watches {
		w.openIfDue()
	}
	c.wakeWaiting()
}

// notOpened records a failure to open a session with a member. If no member will ever accept the client, it fails
// all waiting calls and returns true.
func (c *Client) notOpened(member int, err error) bool {
	c.dialer.failed(err, !errors.Is(err, ErrSessionExpired))
	if !c.closed {
		c.config.Logger.Warn("connection failed", "endpoint", c.config.Endpoints[member], "error", err)
	}
	if isAboutLogin(err) {
		c.token = ""
	}
	if login, ok := errors.AsType[*loginError](err); ok {
		c.failWaiting(login.cause) // The members agree on passwords.
		return true
	}
	refusal, ok := errors.AsType[*Error](err)
	if !ok || refusal.retry != RetryNever {
		return false
	}
	c.dialer.members[member].refusal = err
	for _, each := range c.dialer.members {
		if each.refusal == nil {
			return false
		}
	}
	c.failWaiting(err)
	return true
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
