package zetcd

import (
	"context"
	"errors"
	"time"
)

const (
	// repeatAttempts is the number of times a write with an unknown outcome is attempted before the error is returned.
	repeatAttempts = 3
	// abandonTime is how long a contender waits for its key to be deleted after giving up. After that, the deletion
	// continues in the background.
	abandonTime = time.Second
)

// ErrLocked is returned when the lock is held by another owner.
var ErrLocked = errors.New("zetcd: somebody else holds the lock")

// Ownership represents an acquired lock, or leadership won in an election.
//
// Ownership lasts until Release is called or the lease is lost (see [Lease.Done]). The fencing token is the only
// reliable proof of ownership. Pass it to the protected resource, which should reject any token lower than the
// highest one it has seen. To protect writes to zetcd itself, use [Ownership.IsOwner].
//
// Lock keys use etcd's format, name/LEASE, where LEASE is the lease ID in hexadecimal. The contender with the oldest
// key is the owner.
type Ownership struct {
	// Key is the key that represents this owner.
	Key string
	// Token is the fencing token, which increases with each new owner.
	Token int64

	lease *Lease
	claim *claim
	name  string
	// release tracks the deletion of the key, and is nil until the deletion starts. It is guarded by Lease.mu.
	release *cleanup
}

// IsHeld reports whether the lock or leadership is still held. It returns false after a release, or if the lease has
// been closed or may have expired. The check is local, so it does not detect that another client has deleted the
// key.
func (o *Ownership) IsHeld() bool {
	o.lease.mu.Lock()
	defer o.lease.mu.Unlock()
	return o.release == nil && o.lease.isAlive()
}

// IsOwner returns a comparison that succeeds only while this ownership is valid. Use it to guard a transaction:
//
//	client.Txn().If(lock.IsOwner()).Then(zetcd.OpPut("a", "1")).Commit(ctx)
func (o *Ownership) IsOwner() Compare { return CreateRevision(o.Key).Equal(o.Token) }

// Lock blocks until the lock is acquired, ctx is done, or the lease is lost.
func (l *Lease) Lock(ctx context.Context, name string) (*Ownership, error) {
	return l.Campaign(ctx, name, "")
}

// TryLock acquires the lock if it is available, and returns [ErrLocked] otherwise.
func (l *Lease) TryLock(ctx context.Context, name string) (*Ownership, error) {
	return l.contend(ctx, name, func(ctx context.Context, own *Ownership) error {
		isOwner, err := own.enqueue(ctx, "")
		if err == nil && !isOwner {
			err = failure(ErrLocked, codeFailedPrecondition, RetrySafe, name)
		}
		return err
	})
}

// Campaign blocks until the caller is elected leader, ctx is done, or the lease is lost. Other clients can read the
// leader's value with [Client.Leader].
func (l *Lease) Campaign(ctx context.Context, name, value string) (*Ownership, error) {
	return l.contend(ctx, name, func(ctx context.Context, own *Ownership) error {
		isOwner, err := own.enqueue(ctx, value)
		if err != nil || isOwner {
			return err
		}
		return own.waitForTurn(ctx)
	})
}

// contend calls acquire to compete for a lock or election, and removes the contender's key if that fails.
func (l *Lease) contend(
	ctx context.Context, name string, acquire func(context.Context, *Ownership) error,
) (*Ownership, error) {
	ctx, cancel := l.bound(ctx)
	defer cancel()
	k, err := l.claim(ctx, name)
	if err == nil {
		own := &Ownership{Key: k.key, lease: l, claim: k, name: name}
		if err = acquire(ctx, own); err == nil && own.IsHeld() {
			return own, nil
		}
		own.giveUp()
	}
	if l.life.Err() != nil {
		err = failure(ErrLeaseLost, codeFailedPrecondition, RetryNever, name)
	}
	return nil, err
}

// giveUp leaves the queue, so that other contenders do not wait behind an abandoned attempt.
func (o *Ownership) giveUp() {
	l := o.lease
	l.mu.Lock()
	if o.Token == 0 && !o.claim.isInDoubt {
		o.claim.rest() // No request has created the key.
		l.mu.Unlock()
		return
	}
	work := o.claim.leave(o.Token)
	l.mu.Unlock()
	l.linger(work)
}

// linger waits briefly for a cleanup whose caller has given up.
func (l *Lease) linger(work *cleanup) {
	select {
	case <-work.done:
	case <-work.refused:
	case <-l.life.Done():
	case <-time.After(abandonTime):
	}
}

// Release gives up the lock or leadership so that the next contender can acquire it. It does nothing if ownership
// has already been lost.
//
// If Release fails or ctx is done, the client keeps trying to delete the key for as long as the lease is alive.
// Calling Release again waits for that deletion.
func (o *Ownership) Release(ctx context.Context) error {
	l := o.lease
	ctx, cancel := l.client.limited(ctx)
	defer cancel()
	l.mu.Lock()
	if o.release == nil {
		o.release = o.claim.leave(o.Token)
	}
	work := o.release
	l.mu.Unlock()
	var err error
	select {
	case <-work.done:
	case <-l.life.Done():
	case err = <-work.refused:
	case <-ctx.Done():
		err = expired(ctx, RetryUnknown, "the key is not deleted yet; the client keeps trying")
		if errors.Is(ctx.Err(), context.Canceled) {
			l.linger(work) // The program may be about to close the client.
		}
	}
	select {
	case <-work.done:
		return nil
	default:
	}
	if err != nil || l.isGone.Load() {
		return err
	}
	// Delete the key directly, because background cleanup has stopped and the lease may still exist in the cluster for
	// a short time.
	token := o.Token
	err = o.claim.remove(ctx, &token)
	if e, ok := errors.AsType[*Error](err); ok {
		return e.like(e.Detail, RetryUnknown) // The background cleanup may have deleted the key.
	}
	return err
}

// Proclaim updates the leader's value. It returns [ErrElectionNotLeader] if leadership has been lost.
func (o *Ownership) Proclaim(ctx context.Context, value string) error {
	c := o.lease.client
	write := OpPut(o.Key, value, WithLease(o.lease.ID))
	response, err := c.transact(ctx, c.Txn().If(o.IsOwner()).Then(write), nil)
	if err == nil && !response.Succeeded {
		return ErrElectionNotLeader
	}
	return err
}

// enqueue creates this contender's key and reports whether it is the oldest key in the queue.
func (o *Ownership) enqueue(ctx context.Context, value string) (bool, error) {
	c, oldest := o.lease.client, oldestOf(o.name)
	response, err := c.transact(ctx, c.Txn().
		If(CreateRevision(o.Key).Equal(0)).
		Then(OpPut(o.Key, value, WithLease(o.lease.ID)), oldest).
		Else(OpGet(o.Key), oldest), o.claim.doubt)
	if err != nil {
		return false, err
	}
	if response.Succeeded {
		o.Token = response.Header.Revision
	} else { // An earlier request has made it.
		own, err := firstOf(response, 0)
		if err != nil {
			o.claim.doubt()
			return false, err
		}
		o.Token = own.CreateRevision
		if string(own.Value) != value {
			if err := o.Proclaim(ctx, value); err != nil {
				return false, err
			}
		}
	}
	first, err := firstOf(response, 1)
	if err != nil || first.CreateRevision == o.Token {
		return err == nil, err
	}
	c.warnIfStranger(o.name, first)
	return false, nil
}

// waitForTurn blocks until all older keys have been deleted. It keeps waiting through cluster outages.
func (o *Ownership) waitForTurn(ctx context.Context) error {
	log := o.lease.client.newFailureLog("queue not read", "key", o.Key)
	for {
		isOwner, err := o.advance(ctx)
		if isOwner || err != nil && (ctx.Err() != nil || !CanRetry(err)) {
			return err
		}
		if log.record(err); err != nil {
			sleep(ctx, retryPauseMax)
		}
	}
}

// advance waits for the deletion of the key immediately ahead in the queue, so that a release wakes only one
// contender. It returns true if there is no older key.
func (o *Ownership) advance(ctx context.Context) (bool, error) {
	c := o.lease.client
	before := OpGet(o.name+"/", WithPrefix(), WithLimit(1), WithSort(SortTargetCreate, SortOrderDescend))
	before.MaxCreateRevision = o.Token - 1
	found, err := Do(ctx, c, before)
	if err != nil {
		return false, err
	}
	if len(found.KVs) > 0 {
		c.warnIfStranger(o.name, &found.KVs[0])
		_, err := c.waitDeleted(ctx, string(found.KVs[0].Key), found.Header.Revision)
		return false, err
	}
	own, err := c.Get(ctx, o.Key)
	if err == nil && !o.isIn(own) {
		err = o.deleted()
	}
	return err == nil, err
}

// isIn reports whether a read of the owner's key has found the key that it created.
func (o *Ownership) isIn(found *RangeResponse) bool {
	return len(found.KVs) > 0 && found.KVs[0].CreateRevision == o.Token
}

func (o *Ownership) deleted() error {
	return failure(ErrLeaseLost, codeFailedPrecondition, RetryNever, "the key "+o.Key+" was deleted")
}

// waitDeleted returns true once the key is deleted after revision. After a compaction, the caller must look again.
func (c *Client) waitDeleted(ctx context.Context, key string, revision int64) (bool, error) {
	w, err := c.Watch(ctx, key, WithRevision(revision+1), WithFilter(WatchFilterNoput))
	if err != nil {
		return false, err
	}
	defer w.Close()
	for {
		response, err := w.Next(ctx)
		if errors.Is(err, ErrCompacted) {
			return false, nil
		}
		if err != nil || len(response.Events) > 0 {
			return err == nil, err
		}
	}
}

// Leader returns the key and value of an election's current leader, or [ErrElectionNoLeader] if there is no leader.
func (c *Client) Leader(ctx context.Context, name string) (*KeyValue, error) {
	found, err := Do(ctx, c, oldestOf(name))
	if err != nil {
		return nil, err
	}
	if len(found.KVs) == 0 {
		return nil, ErrElectionNoLeader
	}
	c.warnIfStranger(name, &found.KVs[0])
	return &found.KVs[0], nil
}

func oldestOf(name string) *RangeRequest {
	return OpGet(name+"/", WithPrefix(), WithLimit(1), WithSort(SortTargetCreate, SortOrderAscend))
}

// firstOf returns the first key that was read by the given operation in a transaction.
func firstOf(response *TxnResponse, operation int) (*KeyValue, error) {
	if operation < len(response.Responses) {
		if found, ok := response.Responses[operation].(*RangeResponse); ok && len(found.KVs) > 0 {
			return &found.KVs[0], nil
		}
	}
	return nil, ErrBadFrame.like("the answer to a transaction lacks a key", RetryUnknown)
}

// transact commits a transaction, using [repeat] for retries. If the callback is not nil, it is called after each
// attempt that has an unknown outcome.
func (c *Client) transact(ctx context.Context, t *Txn, doubt func()) (response *TxnResponse, err error) {
	err = repeat(ctx, func() (err error) {
		if response, err = t.Commit(ctx); MayHaveHappened(err) && doubt != nil {
			doubt()
		}
		return err
	})
	return response, err
}

// repeat runs a write and retries it if the outcome is unknown. It must only be used for idempotent writes.
func repeat(ctx context.Context, change func() error) (err error) {
	for range repeatAttempts {
		earlier := err
		if err = change(); err != nil && earlier != nil && !MayHaveHappened(err) {
			return earlier // This attempt has changed nothing, but that one may have.
		}
		if !MayHaveHappened(err) || ctx.Err() != nil {
			break
		}
	}
	return err
}
