package zetcd

import (
	"context"
	"errors"
	"time"
)

const (
	// Times that a change of unknown outcome is made before its caller hears of it.
	repeatAttempts = 3
	// How long a contender that gives up waits for the deletion of its key, which then continues in the background.
	abandonTime = time.Second
)

// ErrLocked means that somebody else holds the lock.
var ErrLocked = errors.New("zetcd: somebody else holds the lock")

// Ownership is a lock that is held, or a leadership.
//
// It ends with Release and with its lease, see [Lease.Done]. Only the token proves that it lasts: pass it to
// whatever the lock protects, and let that refuse a smaller token than it has seen. For writes to zetcd
// itself there is [Ownership.IsOwner].
//
// The keys are etcd's: name/LEASE in hexadecimal. The oldest one owns the name.
type Ownership struct {
	// Key stands for the owner.
	Key string
	// Token grows with every owner.
	Token int64

	lease *Lease
	claim *claim
	name  string
	// release is the deletion of the key; nil = it has not begun. Lease.mu guards it.
	release *cleanup
}

// IsHeld says whether the name is still owned: it was not released, and the lease was not closed and cannot have
// expired. It sends nothing, so it does not notice that somebody else has deleted the key.
func (o *Ownership) IsHeld() bool {
	o.lease.mu.Lock()
	defer o.lease.mu.Unlock()
	return o.release == nil && o.lease.isAlive()
}

// IsOwner is the condition that this ownership lasts, for the transactions that it protects:
//
//	client.Txn().If(lock.IsOwner()).Then(zetcd.OpPut("a", "1")).Commit(ctx)
func (o *Ownership) IsOwner() Compare { return CreateRevision(o.Key).Equal(o.Token) }

// Lock waits until the lease holds the lock, ctx ends, or the lease.
func (l *Lease) Lock(ctx context.Context, name string) (*Ownership, error) {
	return l.Campaign(ctx, name, "")
}

// TryLock takes the lock if it is free. Otherwise it fails with [ErrLocked].
func (l *Lease) TryLock(ctx context.Context, name string) (*Ownership, error) {
	return l.contend(ctx, name, func(ctx context.Context, own *Ownership) error {
		isOwner, err := own.enqueue(ctx, "")
		if err == nil && !isOwner {
			err = failure(ErrLocked, codeFailedPrecondition, RetrySafe, name)
		}
		return err
	})
}

// Campaign waits until the lease leads an election, ctx ends, or the lease. The value is for [Client.Leader].
func (l *Lease) Campaign(ctx context.Context, name, value string) (*Ownership, error) {
	return l.contend(ctx, name, func(ctx context.Context, own *Ownership) error {
		isOwner, err := own.enqueue(ctx, value)
		if err != nil || isOwner {
			return err
		}
		return own.waitForTurn(ctx)
	})
}

// contend queues up for a name by acquire, and leaves no trace if that fails.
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

// giveUp leaves the queue: nobody must wait for a contender that does not want the name any more.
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
	select {
	case <-work.done:
	case <-work.refused:
	case <-l.life.Done():
	case <-time.After(abandonTime):
	}
}

// Release lets the next one have the name. It does nothing if the ownership was lost already.
//
// If it fails, or ctx has ended, the client continues to delete the key for as long as the lease lives. Another
// Release waits for that.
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
	}
	select {
	case <-work.done:
		return nil
	default:
	}
	if err != nil || l.isGone.Load() {
		return err
	}
	// Nothing runs in the background any more, and the cluster may have the lease a little longer.
	token := o.Token
	return o.claim.remove(ctx, &token)
}

// Proclaim changes the leader's value. It fails with [ErrElectionNotLeader] if the ownership was lost.
func (o *Ownership) Proclaim(ctx context.Context, value string) error {
	c := o.lease.client
	write := OpPut(o.Key, value, WithLease(o.lease.ID))
	response, err := c.transact(ctx, c.Txn().If(o.IsOwner()).Then(write), nil)
	if err == nil && !response.Succeeded {
		return ErrElectionNotLeader
	}
	return err
}

// enqueue creates the key of this contender, and says whether it is the oldest.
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
	return err == nil && first.CreateRevision == o.Token, err
}

// waitForTurn returns once every older key is gone. An outage does not end the waiting.
func (o *Ownership) waitForTurn(ctx context.Context) error {
	for {
		isOwner, err := o.advance(ctx)
		if isOwner || err != nil && (ctx.Err() != nil || !CanRetry(err)) {
			return err
		}
		if err != nil {
			sleep(ctx, retryPauseMax)
		}
	}
}

// advance waits for the youngest of the older keys, so that a release wakes one contender only. It returns true
// if there is none.
func (o *Ownership) advance(ctx context.Context) (bool, error) {
	c := o.lease.client
	before := OpGet(o.name+"/", WithPrefix(), WithLimit(1), WithSort(SortTargetCreate, SortOrderDescend))
	before.MaxCreateRevision = o.Token - 1
	found, err := Do(ctx, c, before)
	if err != nil {
		return false, err
	}
	if len(found.KVs) > 0 {
		return false, c.waitDeleted(ctx, string(found.KVs[0].Key), found.Header.Revision)
	}
	own, err := c.Get(ctx, o.Key)
	if err == nil && (len(own.KVs) == 0 || own.KVs[0].CreateRevision != o.Token) {
		err = failure(ErrLeaseLost, codeFailedPrecondition, RetryNever, "the key "+o.Key+" was deleted")
	}
	return err == nil, err
}

func (c *Client) waitDeleted(ctx context.Context, key string, revision int64) error {
	w, err := c.Watch(ctx, key, WithRevision(revision+1), WithFilter(WatchFilterNoput))
	if err != nil {
		return err
	}
	defer w.Close()
	for {
		response, err := w.Next(ctx)
		if errors.Is(err, ErrCompacted) {
			return nil // The caller looks again.
		}
		if err != nil || len(response.Events) > 0 {
			return err
		}
	}
}

// Leader returns the key of an election's leader, and its value. It fails with [ErrElectionNoLeader] if
// nobody leads.
func (c *Client) Leader(ctx context.Context, name string) (*KeyValue, error) {
	found, err := Do(ctx, c, oldestOf(name))
	if err != nil {
		return nil, err
	}
	if len(found.KVs) == 0 {
		return nil, ErrElectionNoLeader
	}
	return &found.KVs[0], nil
}

func oldestOf(name string) *RangeRequest {
	return OpGet(name+"/", WithPrefix(), WithLimit(1), WithSort(SortTargetCreate, SortOrderAscend))
}

// firstOf returns the key that an operation of a transaction has read.
func firstOf(response *TxnResponse, operation int) (*KeyValue, error) {
	if operation < len(response.Responses) {
		if found, ok := response.Responses[operation].(*RangeResponse); ok && len(found.KVs) > 0 {
			return &found.KVs[0], nil
		}
	}
	return nil, ErrBadFrame.like("the answer to a transaction lacks a key", RetryUnknown)
}

// transact carries out a transaction by [repeat]. Doubt, unless nil, is called after each unknown outcome.
func (c *Client) transact(ctx context.Context, t *Txn, doubt func()) (response *TxnResponse, err error) {
	err = repeat(ctx, func() (err error) {
		if response, err = t.Commit(ctx); MayHaveHappened(err) && doubt != nil {
			doubt()
		}
		return err
	})
	return response, err
}

// repeat makes a change again if its outcome is unknown. That is right only where doing it twice is doing it once.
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
