package zetcd

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// renewalsPerTTL leaves time for another renewal if one times out.
	renewalsPerTTL = 3
	// renewPause is the delay before retrying a failed lease renewal.
	renewPause = 500 * time.Millisecond
)

// untilRenewal returns the delay before renewing a lease that is certain for the remaining time.
func untilRenewal(ttl, remaining time.Duration) time.Duration {
	return remaining - ttl + ttl/renewalsPerTTL
}

// Grant creates a lease that is not renewed automatically. Use [Client.Lease] for a lease that is kept alive. The
// TTL is rounded up to whole seconds, and the server may increase it. The response contains the effective TTL.
//
// The TTL is a duration, such as 60*time.Second. One below a second, such as a bare 60, is refused.
func (c *Client) Grant(ctx context.Context, ttl time.Duration) (*LeaseGrantResponse, error) {
	if err := checkDuration("the TTL", ttl, time.Second); err != nil {
		return nil, err
	}
	return Do(ctx, c, &LeaseGrantRequest{TTL: int64((ttl-1)/time.Second) + 1})
}

// Revoke revokes a lease and deletes the keys attached to it.
func (c *Client) Revoke(ctx context.Context, lease int64) error {
	_, err := Do(ctx, c, &LeaseRevokeRequest{ID: lease})
	return err
}

// KeepAliveOnce renews a lease once. It returns [ErrLeaseNotFound] if the lease has expired or been revoked.
func (c *Client) KeepAliveOnce(ctx context.Context, lease int64) (*LeaseKeepAliveResponse, error) {
	begun := time.Now()
	response, err := Do(ctx, c, &LeaseKeepAliveRequest{ID: lease})
	if err != nil {
		c.renewalFailed(err, begun)
	} else if response.TTL <= 0 {
		return nil, ErrLeaseNotFound
	}
	return response, err
}

// TimeToLive returns a lease's remaining TTL and its attached keys.
func (c *Client) TimeToLive(ctx context.Context, lease int64) (*LeaseTimeToLiveResponse, error) {
	return Do(ctx, c, &LeaseTimeToLiveRequest{ID: lease, Keys: true})
}

// Lease is a lease that the client renews automatically. It is used to acquire locks and to campaign in elections.
type Lease struct {
	// ID is the lease ID, for use with [WithLease].
	ID int64

	client *Client
	ttl    time.Duration
	// This context is canceled once this process considers the lease lost or closed.
	life context.Context
	end  context.CancelFunc
	// isGone is true once the cluster has confirmed that the lease no longer exists.
	isGone atomic.Bool

	// mu guards the fields below. When acquiring both mu and Client.mu, always lock mu first.
	mu     sync.Mutex
	expiry time.Time         // TTL after the newest successful renewal was sent
	claims map[string]*claim // by key
}

// Lease creates a lease and keeps it alive until [Lease.Close] is called. Use a TTL of at least 10 seconds, because
// renewals can fail for up to about 2 seconds after a leader failure.
func (c *Client) Lease(ctx context.Context, ttl time.Duration) (*Lease, error) {
	begun := time.Now()
	granted, err := c.Grant(ctx, ttl)
	if err != nil {
		return nil, err
	}
	l := &Lease{ID: granted.ID, client: c, ttl: time.Duration(granted.TTL) * time.Second, claims: map[string]*claim{}}
	l.expiry = begun.Add(l.ttl)
	l.life, l.end = context.WithCancel(c.life)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		l.end()
		return nil, failure(ErrClosed, codeUnavailable, RetrySafe)
	}
	c.leases[l.ID] = l
	c.workers.Go(l.keepAlive)
	return l, nil
}

// Done returns a channel that is closed when the lease is gone or may have expired. After that, the caller no longer
// owns anything that was attached to the lease.
func (l *Lease) Done() <-chan struct{} { return l.life.Done() }

// Close revokes the lease, deleting its keys and releasing its locks. If ctx is done, as is usual during shutdown,
// Close still tries for up to one more second.
func (l *Lease) Close(ctx context.Context) error {
	l.end()
	err := withGrace(ctx, func(ctx context.Context) error { return l.client.ensureRevoked(ctx, l.ID) })
	if err == nil {
		l.isGone.Store(true)
	}
	return err
}

// withGrace runs a cleanup, and gives it one more second if it fails and ctx is done.
func withGrace(ctx context.Context, clean func(context.Context) error) error {
	err := clean(ctx)
	if err != nil && ctx.Err() != nil {
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), abandonTime)
		defer cancel()
		if again := clean(grace); again == nil || MayHaveHappened(again) {
			return again
		}
	}
	return err
}

// ensureRevoked revokes a lease, unless it is gone already.
func (c *Client) ensureRevoked(ctx context.Context, lease int64) error {
	return repeat(ctx, func() error {
		if err := c.Revoke(ctx, lease); !errors.Is(err, ErrLeaseNotFound) {
			return err
		}
		return nil
	})
}

// endLease marks the [Lease] with the given ID as done. It is called before the client revokes the lease.
func (c *Client) endLease(id int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.leases[id]; l != nil {
		l.end()
	}
}

// isAlive reports whether the lease is still valid. It checks the clock, so the result is correct even if this
// process has just resumed from a pause. The caller must hold mu.
func (l *Lease) isAlive() bool {
	if !time.Now().Before(l.expiry) {
		l.lose("it was not renewed in time")
	}
	return l.life.Err() == nil
}

func (l *Lease) lose(reason string) {
	if l.life.Err() == nil {
		l.end()
		l.client.config.Logger.Warn("lease lost", "lease", l.ID, "error", reason)
	}
}

// keepAlive renews the lease until it is lost or closed.
func (l *Lease) keepAlive() {
	for pause := untilRenewal(l.ttl, l.remaining()); ; pause = l.renew() {
		sleep(l.life, min(pause, l.remaining()))
		if l.life.Err() != nil {
			break
		}
	}
	l.client.mu.Lock()
	defer l.client.mu.Unlock()
	delete(l.client.leases, l.ID)
}

// renew attempts one renewal and returns the delay until the next attempt.
func (l *Lease) renew() time.Duration {
	begun, patience := time.Now(), max(l.ttl/renewalsPerTTL, 100*time.Millisecond)
	ctx, cancel := context.WithTimeout(l.life, min(patience, l.remaining()))
	defer cancel()
	renewed, err := l.client.KeepAliveOnce(ctx, l.ID)
	l.mu.Lock()
	defer l.mu.Unlock()
	if errors.Is(err, ErrLeaseNotFound) {
		l.isGone.Store(true)
		l.lose("it has expired, or was revoked")
	}
	if !l.isAlive() || err != nil {
		return renewPause
	}
	l.expiry = begun.Add(time.Duration(renewed.TTL) * time.Second)
	return l.ttl / renewalsPerTTL
}

func (l *Lease) remaining() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Until(l.expiry)
}

// bound returns a copy of ctx that is also canceled when the lease is lost or closed.
func (l *Lease) bound(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(l.life, func() { cancel(ErrLeaseLost) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}
