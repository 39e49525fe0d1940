package zetcd

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// renewPause is how long a lease waits after a renewal that failed.
const renewPause = 500 * time.Millisecond

// Grant creates a lease that nobody renews; [Client.Lease] makes one that is kept alive. The TTL is rounded up
// to seconds, and may be raised: the response has the one that counts.
func (c *Client) Grant(ctx context.Context, ttl time.Duration) (*LeaseGrantResponse, error) {
	return Do(ctx, c, &LeaseGrantRequest{TTL: int64((ttl + time.Second - 1) / time.Second)})
}

// Revoke ends a lease and deletes its keys.
func (c *Client) Revoke(ctx context.Context, lease int64) error {
	_, err := Do(ctx, c, &LeaseRevokeRequest{ID: lease})
	return err
}

// KeepAliveOnce renews a lease. It fails with [ErrLeaseNotFound] if the lease has ended.
func (c *Client) KeepAliveOnce(ctx context.Context, lease int64) (*LeaseKeepAliveResponse, error) {
	response, err := Do(ctx, c, &LeaseKeepAliveRequest{ID: lease})
	if err == nil && response.TTL <= 0 {
		return nil, ErrLeaseNotFound
	}
	return response, err
}

// TimeToLive returns how long a lease has left, and its keys.
func (c *Client) TimeToLive(ctx context.Context, lease int64) (*LeaseTimeToLiveResponse, error) {
	return Do(ctx, c, &LeaseTimeToLiveRequest{ID: lease, Keys: true})
}

// Lease is a lease that the client keeps alive. Locks and leaderships hang on it.
type Lease struct {
	// ID is for [WithLease].
	ID int64

	client *Client
	ttl    time.Duration
	// life ends with the lease, as far as this process knows.
	life context.Context
	end  context.CancelFunc
	// isGone says that the cluster has confirmed the end of the lease.
	isGone atomic.Bool

	// mu guards what follows. It is locked before Client.mu, never after it.
	mu     sync.Mutex
	expiry time.Time         // TTL after the newest successful renewal was sent
	claims map[string]*claim // by key
}

// Lease creates a lease and renews it until [Lease.Close]. Choose at least 10 s: after a leader has died,
// renewals fail for up to about 2 s.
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

// Done is closed when the lease has ended, or may have: nothing that hangs on it is owned any more.
func (l *Lease) Done() <-chan struct{} { return l.life.Done() }

// Close ends the lease, which deletes its keys and releases its locks.
func (l *Lease) Close(ctx context.Context) error {
	l.end()
	err := repeat(ctx, func() error {
		if err := l.client.Revoke(ctx, l.ID); !errors.Is(err, ErrLeaseNotFound) {
			return err
		}
		return nil
	})
	if err == nil {
		l.isGone.Store(true)
	}
	return err
}

// endLease makes the [Lease] with this id count as ended, before the client revokes it.
func (c *Client) endLease(id int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if l := c.leases[id]; l != nil {
		l.end()
	}
}

// isAlive reads the clock, so it is right even when this process has just been paused. The caller has locked mu.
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

// keepAlive renews the lease until it ends.
func (l *Lease) keepAlive() {
	for pause := l.ttl / 3; ; pause = l.renew() {
		sleep(l.life, min(pause, l.remaining()))
		if l.life.Err() != nil {
			break
		}
	}
	l.client.mu.Lock()
	defer l.client.mu.Unlock()
	delete(l.client.leases, l.ID)
}

// renew tries one renewal, and returns the pause before the next one.
func (l *Lease) renew() time.Duration {
	begun, patience := time.Now(), max(l.ttl/3, 100*time.Millisecond)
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
	return l.ttl / 3
}

func (l *Lease) remaining() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return time.Until(l.expiry)
}

// bound returns a context that ends with the lease too.
func (l *Lease) bound(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(l.life, func() { cancel(ErrLeaseLost) })
	return ctx, func() {
		stop()
		cancel(nil)
	}
}
