package zetcd

import (
	"context"
	"fmt"
	"time"
)

// sweepInterval is the interval between checks for a key that a delayed request may still create.
const sweepInterval = 2 * time.Second

// claim tracks the single key that a lease uses for a given lock name. Only one lock attempt or cleanup may use the
// key at a time. A claim is guarded by Lease.mu.
//
// See "Locks and elections" in the protocol specification for the rules.
type claim struct {
	lease *Lease
	key   string

	isUsed  bool     // an attempt waits for the name, or owns it
	cleanup *cleanup // nil = none is running
	// isInDoubt is true if a request to create the key had an unknown outcome.
	isInDoubt bool
	// missedFences is the client's missed-fence count at the time the key creation request was sent. If the count is
	// unchanged, the request was fenced.
	missedFences int
	sweep        *time.Timer
}

// cleanup tracks the deletion of a claim's key. The deletion is retried in the background while the lease is alive.
type cleanup struct {
	// done is closed once the key has been deleted.
	done chan struct{}
	// refused receives errors that retrying is unlikely to resolve soon.
	refused chan error
}

func contenderKey(name string, lease int64) string { return fmt.Sprintf("%s/%x", name, lease) }

// claim reserves the lease's key for a lock name. It waits for a pending cleanup, but fails if another attempt is
// using the key.
func (l *Lease) claim(ctx context.Context, name string) (*claim, error) {
	key := contenderKey(name, l.ID)
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.isAlive() {
		k := l.claims[key]
		if k == nil {
			k = &claim{lease: l, key: key}
			l.claims[key] = k
		}
		if k.isUsed {
			return nil, failure(ErrInUse, codeFailedPrecondition, RetryNever, name)
		}
		if k.cleanup == nil {
			k.use()
			return k, nil
		}
		done := k.cleanup.done
		l.mu.Unlock()
		select {
		case <-done:
		case <-ctx.Done():
		}
		l.mu.Lock()
		if ctx.Err() != nil {
			return nil, expired(ctx, RetrySafe, "the key of an earlier attempt is not deleted yet")
		}
	}
	return nil, ErrLeaseLost
}

func (k *claim) use() {
	k.isUsed = true
	if k.sweep != nil {
		k.sweep.Stop()
	}
	if !k.isInDoubt {
		k.missedFences = k.lease.client.missedFences()
	}
}

// doubt records that a delayed request may still create the key at any time.
func (k *claim) doubt() {
	k.lease.mu.Lock()
	defer k.lease.mu.Unlock()
	k.isInDoubt = true
}

// leave finishes a lock attempt and starts deleting its key. The token is the key's create revision, or 0 if
// unknown.
func (k *claim) leave(token int64) *cleanup {
	work := &cleanup{done: make(chan struct{}), refused: make(chan error, 1)}
	k.isUsed, k.cleanup = false, work
	k.lease.client.spawn(func() { k.clean(work, token) })
	return work
}

func (k *claim) clean(work *cleanup, token int64) {
	l := k.lease
	log := l.client.newFailureLog("lock clean-up failed", "key", k.key)
	for attempt := 0; ; attempt++ {
		err := k.remove(l.life, &token)
		if err == nil {
			break
		}
		if l.life.Err() != nil {
			return // The key expires with the lease.
		}
		log.record(err)
		if !CanRetry(err) && !MayHaveHappened(err) && len(work.refused) == 0 {
			work.refused <- err
		}
		sleep(l.life, backoff(retryPause, sweepInterval, attempt))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	// The cleanup has waited for all pending fences, so the count of missed fences is up to date.
	k.isInDoubt = k.isInDoubt && l.client.missedFences() != k.missedFences
	k.rest()
	close(work.done)
}

// remove deletes the key if its create revision equals *token. If *token is 0, it looks up the revision first.
// Because the deletion is conditional, it is harmless if it is executed late.
func (k *claim) remove(ctx context.Context, token *int64) error {
	c := k.lease.client
	if *token == 0 {
		found, err := c.Get(ctx, k.key)
		if err != nil || len(found.KVs) == 0 {
			return err
		}
		*token = found.KVs[0].CreateRevision
	}
	_, err := c.Txn().If(CreateRevision(k.key).Equal(*token)).Then(OpDelete(k.key)).Commit(ctx)
	return err
}

// rest releases a claim whose key has been deleted. If a delayed request could recreate the key, it schedules
// periodic checks.
func (k *claim) rest() {
	l := k.lease
	k.isUsed, k.cleanup = false, nil
	if !k.isInDoubt {
		delete(l.claims, k.key)
		return
	}
	k.sweep = time.AfterFunc(sweepInterval, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.claims[k.key] == k && !k.isUsed && k.cleanup == nil {
			k.leave(0)
		}
	})
}
