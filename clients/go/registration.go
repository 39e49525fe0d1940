package zetcd

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const defaultRegisterTTL = 10 * time.Second

// RegisterOptions configures [Client.Register]. The zero value uses the defaults.
type RegisterOptions struct {
	// TTL is how long the key outlives this process. If zero, it defaults to 10 seconds.
	TTL time.Duration
	// OnLost is called if the lease or the key is gone, or if renewals have failed for a full TTL. OnRestored is called
	// once the key has been written again. The calls alternate, and block renewal until they return. Both may be nil.
	OnLost, OnRestored func()
}

// Registration is a key whose lease is renewed in the background, and which is written again if it is lost. It is safe
// for concurrent use.
type Registration struct {
	client *Client
	key    string
	// written is the same pointer as value() once the cluster is known to have that.
	written atomic.Pointer[string]
	// options.TTL is the granted TTL once there is a lease. Only the goroutine that renews uses it.
	options  RegisterOptions
	life     context.Context
	stop     context.CancelFunc
	leaseID  atomic.Int64
	isClosed atomic.Bool

	mu     sync.Mutex
	expiry time.Time // TTL after the newest successful renewal was sent; zero = lost
	// values holds the last value that was not refused, and then those of the later updates that are still running.
	values []*string
}

// Register writes a key that exists for as long as this process runs. It overwrites an existing key, so give each
// instance its own.
//
// ctx applies only to the first write. The registration then runs until [Registration.Close] is called or the client is
// closed. Only the former deletes the key before its lease expires.
func (c *Client) Register(ctx context.Context, key, value string, options RegisterOptions) (*Registration, error) {
	setDefault(&options.TTL, defaultRegisterTTL)
	if err := checkDuration("RegisterOptions.TTL", options.TTL, time.Second); err != nil {
		return nil, err
	}
	r := &Registration{client: c, key: key, options: options, values: []*string{&value}}
	if err := r.register(ctx); err != nil {
		if id := r.LeaseID(); id != 0 {
			brief, cancel := context.WithTimeout(context.WithoutCancel(ctx), abandonTime)
			defer cancel()
			_ = c.ensureRevoked(brief, id) // Otherwise, it expires.
		}
		return nil, err
	}
	r.life, r.stop = context.WithCancel(c.life)
	go r.maintain() // Client.Close does not wait for it, because a callback may be what closes the client.
	return r, nil
}

// Update changes the key's value, and the value with which a lost key is written again. If it fails with an error that
// can pass, such as an outage, the registration writes the value as soon as it can.
func (r *Registration) Update(ctx context.Context, value string) error {
	if r.life.Err() != nil {
		return failure(ErrClosed, codeUnavailable, RetrySafe)
	}
	r.mu.Lock()
	r.values = append(r.values, &value)
	r.mu.Unlock()
	err := r.write(ctx)
	if errors.Is(err, ErrLeaseNotFound) {
		err = nil // The next renewal notices the loss.
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch at := slices.Index(r.values, &value); {
	case at < 0: // A later update has replaced it.
	case err != nil && !canPass(err):
		r.values = slices.Delete(r.values, at, at+1)
	default:
		r.values = slices.Delete(r.values, 0, at)
	}
	return err
}

// value returns what the program has set last.
func (r *Registration) value() *string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.values[len(r.values)-1]
}

// LeaseID returns the current lease, which may change when a lost registration is restored.
func (r *Registration) LeaseID() int64 { return r.leaseID.Load() }

// IsRegistered reports whether the lease is still valid and the key existed at the last renewal.
func (r *Registration) IsRegistered() bool { return r.life.Err() == nil && r.remaining() > 0 }

// Close deletes the key. If that fails, the key expires. If ctx is done, as is usual during shutdown, Close still tries
// for up to one more second.
func (r *Registration) Close(ctx context.Context) error {
	if r.isClosed.Swap(true) {
		return nil
	}
	r.stop() // A put that is still on its way has the lease that is revoked below.
	ctx, cancel := r.client.limited(ctx)
	defer cancel()
	return withGrace(ctx, func(ctx context.Context) error {
		checked := r.checkKey(ctx)
		if err := r.client.ensureRevoked(ctx, r.LeaseID()); err != nil || errors.Is(checked, ErrLeaseNotFound) {
			return err
		}
		return checked
	})
}

func (r *Registration) remaining() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return max(time.Until(r.expiry), 0)
}

func (r *Registration) setExpiry(expiry time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.expiry = expiry
}

// register writes the key. It reuses a lease that is still alive, so that retries do not leak leases.
func (r *Registration) register(ctx context.Context) error {
	c, begun := r.client, time.Now()
	var err error = ErrLeaseNotFound
	if id := r.LeaseID(); id != 0 {
		_, err = c.KeepAliveOnce(ctx, id)
	}
	if errors.Is(err, ErrLeaseNotFound) {
		var granted *LeaseGrantResponse
		if granted, err = c.Grant(ctx, r.options.TTL); err == nil {
			r.leaseID.Store(granted.ID)
			r.options.TTL = time.Duration(granted.TTL) * time.Second
		}
	}
	if err != nil {
		return err
	}
	if err := r.write(ctx); err != nil {
		return err
	}
	r.setExpiry(begun.Add(r.options.TTL))
	return nil
}

// write puts the value. If that has changed meanwhile, it puts it again, because it may have overtaken the newer write.
func (r *Registration) write(ctx context.Context) error {
	for {
		value := r.value()
		if _, err := r.client.Put(ctx, r.key, *value, WithLease(r.LeaseID())); err != nil {
			r.written.Store(nil)
			return err
		}
		if r.written.Store(value); r.value() == value {
			return nil
		}
	}
}

func (r *Registration) maintain() {
	for r.life.Err() == nil {
		r.renewUntilLost()
		r.report("registration lost", r.options.OnLost)
		r.restore()
		r.report("registration restored", r.options.OnRestored)
	}
}

func (r *Registration) renewUntilLost() {
	log := r.client.newFailureLog("registration not renewed", "key", r.key)
	for pause := untilRenewal(r.options.TTL, r.remaining()); ; {
		sleep(r.life, min(pause, r.remaining()))
		if !r.IsRegistered() {
			return
		}
		switch err := r.renew(); {
		case err == nil:
			log.record(nil)
			pause = untilRenewal(r.options.TTL, r.remaining())
		case errors.Is(err, ErrLeaseNotFound):
			r.setExpiry(time.Time{})
		case r.life.Err() == nil:
			log.record(err)
			pause = renewPause
		}
	}
}

func (r *Registration) renew() error {
	begun := time.Now()
	ctx, cancel := context.WithTimeout(r.life, min(r.options.TTL/renewalsPerTTL, r.client.config.Timeout, r.remaining()))
	defer cancel()
	renewed, err := r.client.KeepAliveOnce(ctx, r.LeaseID())
	if err != nil {
		return err
	}
	r.setExpiry(begun.Add(time.Duration(renewed.TTL) * time.Second))
	if err := r.checkKey(ctx); err != nil || r.written.Load() == r.value() {
		return err
	}
	return r.write(ctx)
}

// checkKey notices if the key was deleted, and attaches the lease again if a put removed it. It does nothing without
// the permission to read the key.
func (r *Registration) checkKey(ctx context.Context) error {
	found, err := r.client.Get(ctx, r.key)
	switch {
	case errors.Is(err, ErrPermissionDenied):
		return nil
	case err != nil:
	case len(found.KVs) == 0:
		r.setExpiry(time.Time{})
	case found.KVs[0].Lease == 0:
		kv := found.KVs[0]
		_, err = r.client.Txn().If(ModRevision(r.key).Equal(kv.ModRevision)).
			Then(OpPut(r.key, string(kv.Value), WithLease(r.LeaseID()))).Commit(ctx)
	}
	return err
}

func (r *Registration) restore() {
	log := r.client.newFailureLog("registration not restored yet", "key", r.key)
	for r.life.Err() == nil {
		err := r.register(r.life)
		if err == nil || r.life.Err() != nil {
			return
		}
		log.record(err)
		sleep(r.life, renewPause)
	}
}

func (r *Registration) report(change string, callback func()) {
	if r.life.Err() != nil {
		return
	}
	r.client.config.Logger.Warn(change, "key", r.key)
	if callback != nil {
		callback()
	}
}
