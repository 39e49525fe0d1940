package zetcd

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"
)

const (
	defaultLeadTTL = 20 * time.Second
	// graceParts gives the default grace, as a fraction of the TTL.
	graceParts = 5
)

// LeadOptions configures [Client.Lead]. The zero value uses the defaults.
type LeadOptions struct {
	// Value is what [Client.Leader] and [Client.Observe] show while this process leads.
	Value string
	// TTL is how long the election waits for a leader that has died. If zero, it defaults to 20 seconds.
	TTL time.Duration
	// Grace is the time that the function has to end before the lease can expire. It must be less than half of the
	// TTL. If zero, it defaults to a fifth of the TTL that the cluster grants.
	Grace time.Duration
}

func (o LeadOptions) check() error {
	if err := checkDuration("LeadOptions.TTL", o.TTL, time.Second); err != nil || o.Grace == 0 {
		return err
	}
	if o.Grace >= o.TTL/2 {
		return invalid("LeadOptions.Grace is %v, but must be less than half of the TTL of %v", o.Grace, o.TTL)
	}
	return checkDuration("LeadOptions.Grace", o.Grace, time.Millisecond)
}

// Lead campaigns in an election, and runs work whenever this process leads it.
//
// The context of work is canceled when the lease is gone or certain for no more than [LeadOptions.Grace], when the
// leader's key is deleted, when ctx is done, and when the client is closed. [context.Cause] gives the reason. Lead then
// keeps renewing the lease until work has returned, resigns, and campaigns again. A process that was paused can notice
// too late, so guard writes with [Ownership.IsOwner] or [Ownership.Token].
//
// If work returns before its context is canceled, Lead resigns and returns its result. Otherwise, Lead returns only
// when ctx is done, the client is closed, or an error cannot pass, such as [ErrPermissionDenied]. A closed client
// cannot resign, so cancel ctx and let Lead return before you close it.
func (c *Client) Lead(
	ctx context.Context, name string, options LeadOptions, work func(context.Context, *Ownership) error,
) error {
	setDefault(&options.TTL, defaultLeadTTL)
	if err := options.check(); err != nil {
		return err
	}
	if work == nil {
		return invalid("the function of Lead is nil")
	}
	t := term{client: c, name: name, options: options}
	log := c.newFailureLog("campaign failed", "election", name)
	for failures := 0; ; failures++ {
		err := t.serve(ctx, work)
		switch {
		case t.isFinal:
			return err
		case ctx.Err() != nil:
			return expired(ctx, RetrySafe, "")
		case c.life.Err() != nil:
			return failure(ErrClosed, codeUnavailable, RetrySafe)
		case err == nil:
			failures = 0
		case !canPass(err):
			return err
		}
		log.record(err)
		sleep(ctx, backoff(reconnectPause, reconnectPauseMax, failures))
	}
}

// passingErrors end a call for good, but a recipe that starts over can outlast them.
var passingErrors = []error{
	ErrLeaseLost, ErrLeaseNotFound, ErrElectionNotLeader, ErrCompacted, ErrFutureRev,
	ErrIsStandby, ErrNotSupportedForLearner, ErrNoSpace, ErrCorrupt, ErrLimitReached,
}

func canPass(err error) bool {
	isListed := slices.ContainsFunc(passingErrors, func(each error) bool { return errors.Is(err, each) })
	return !errors.Is(err, ErrClosed) && (CanRetry(err) || MayHaveHappened(err) || isListed)
}

// term is the latest lease's campaign and, if it wins, its time as the leader.
type term struct {
	client  *Client
	name    string
	options LeadOptions
	lease   *Lease
	// isFinal is true if the function has returned without having been canceled.
	isFinal bool
}

// serve returns the error of the campaign, or the function's result if that is final.
func (t *term) serve(ctx context.Context, work func(context.Context, *Ownership) error) (err error) {
	granting, cancel := context.WithTimeout(ctx, t.client.config.Timeout)
	defer cancel()
	// The key of a lease that an outage has left behind would block the election for another TTL.
	if t.lease != nil && !t.lease.isGone.Load() {
		if err := t.client.ensureRevoked(granting, t.lease.ID); err != nil {
			return err
		}
	}
	if t.lease, err = t.client.Lease(granting, t.options.TTL); err != nil {
		return err
	}
	defer t.resign()
	own, err := t.lease.Campaign(ctx, t.name, t.options.Value)
	if err != nil {
		return err
	}
	if t.timeLeft() <= 0 || ctx.Err() != nil {
		return errLeaseUncertain
	}
	return t.run(ctx, own, work)
}

var errLeaseUncertain = failure(ErrLeaseLost, codeFailedPrecondition, RetryNever, "it was not renewed in time")

// timeLeft returns how long the function may run unless the lease is renewed.
func (t *term) timeLeft() time.Duration {
	return t.lease.remaining() - cmp.Or(t.options.Grace, t.lease.ttl/graceParts)
}

// run calls the function on the caller's goroutine, so that its panic is the caller's.
func (t *term) run(ctx context.Context, own *Ownership, work func(context.Context, *Ownership) error) error {
	var guards sync.WaitGroup
	defer guards.Wait()
	running, end := context.WithCancel(context.Background())
	defer end()
	leading, depose := context.WithCancelCause(ctx)
	defer depose(nil)
	guards.Go(func() { depose(t.awaitDoubt(leading)) })
	guards.Go(func() { depose(own.awaitLoss(leading)) })
	guards.Go(func() { t.outlast(running) })

	err := work(leading, own)
	if t.isFinal = leading.Err() == nil; t.isFinal {
		return err
	}
	log, cause := t.client.config.Logger, context.Cause(leading)
	log.Info("leadership ended", "election", t.name, "reason", cause)
	if err != nil && !errors.Is(err, leading.Err()) && !errors.Is(err, cause) {
		log.Warn("canceled leader failed", "election", t.name, "error", err)
	}
	return nil
}

// awaitDoubt returns the reason once the lease is gone, or certain for no more than the grace.
func (t *term) awaitDoubt(ctx context.Context) error {
	ctx, cancel := t.lease.bound(ctx)
	defer cancel()
	for {
		left := t.timeLeft()
		switch {
		case t.client.life.Err() != nil:
			return failure(ErrClosed, codeUnavailable, RetrySafe)
		case left <= 0:
			return errLeaseUncertain
		case ctx.Err() != nil:
			return context.Cause(ctx)
		}
		sleep(ctx, left)
	}
}

// outlast goes on renewing a lease that may have expired while the function is still running. A cluster that has had
// no leader keeps its leases, so this can still keep a successor from starting.
func (t *term) outlast(running context.Context) {
	c, l := t.client, t.lease
	select {
	case <-l.Done():
	case <-running.Done():
	}
	if !l.isGone.Load() {
		sleep(running, l.remaining()) // The client may only have been closed.
	}
	if running.Err() == nil {
		c.config.Logger.Warn("leader still runs, but its lease may have expired", "election", t.name, "lease", l.ID)
	}
	for running.Err() == nil {
		ctx, cancel := context.WithTimeout(running, l.ttl/renewalsPerTTL)
		_, err := c.KeepAliveOnce(ctx, l.ID)
		cancel()
		if errors.Is(err, ErrLeaseNotFound) || errors.Is(err, ErrClosed) {
			return
		}
		sleep(running, renewPause)
	}
}

// resign revokes the lease, which deletes the key. If that fails, the next campaign tries again.
func (t *term) resign() {
	c := t.client
	ctx, cancel := c.limited(context.Background())
	defer cancel()
	if err := t.lease.Close(ctx); err != nil {
		c.config.Logger.Warn("resignation failed: the key stays for now", "election", t.name, "error", err)
	}
}

// awaitLoss returns the reason once the owner's key is gone, or can no longer be checked.
func (o *Ownership) awaitLoss(ctx context.Context) error {
	for ctx.Err() == nil {
		isLost, err := o.checkAndWatch(ctx)
		if isLost {
			return o.deleted()
		}
		if err != nil && ctx.Err() == nil && !canPass(err) {
			return err
		}
		if err != nil {
			sleep(ctx, backoff(reconnectPause, reconnectPauseMax, 1))
		}
	}
	return ctx.Err()
}

// checkAndWatch reads the key, and then watches it for as long as the session lasts. The next session may be with a
// restored cluster, where a resumed watch would notice nothing.
func (o *Ownership) checkAndWatch(ctx context.Context) (isLost bool, err error) {
	c := o.lease.client
	s, err := c.ready(ctx)
	if err != nil {
		return false, err
	}
	ctx, cancel := s.bound(ctx)
	defer cancel()
	found, err := c.Get(ctx, o.Key)
	if err != nil || !o.isIn(found) {
		return err == nil, err
	}
	return c.waitDeleted(ctx, o.Key, found.Header.Revision)
}
