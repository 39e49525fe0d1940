package zetcd

import (
	"context"
	"fmt"
	"time"
)

// sweepInterval is how often a key is checked that a late request may create.
const sweepInterval = 2 * time.Second

// claim is the one key that a lease has for a name. One attempt or one clean-up uses it at a time.
// Lease.mu guards it.
//
// The rules are those of section 15.5 of the protocol.
type claim struct {
	lease *Lease
	key   string

	isUsed  bool     // an attempt waits for the name, or owns it
	cleanup *cleanup // nil = none is running
	// isInDoubt says that a request to create the key had no certain answer.
	isInDoubt bool
	// missedFences is the client's count from before that request. While it stays, the request was fenced.
	missedFences int
	sweep        *time.Timer
}

// cleanup is the deletion of a claim's key. It continues in the background while the lease lives.
type cleanup struct {
	// done is closed when the key is gone.
	done chan struct{}
	// refused gets the errors that a repetition will not fix soon.
	refused chan error
}

// claim reserves the lease's key for a name. It waits for a clean-up, and not for another attempt.
func (l *Lease) claim(ctx context.Context, name string) (*claim, error) {
	key := fmt.Sprintf("%s/%x", name, l.ID)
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

// doubt notes that a request may create the key at any later time.
func (k *claim) doubt() {
	k.lease.mu.Lock()
	defer k.lease.mu.Unlock()
	k.isInDoubt = true
}

// leave ends an attempt, and begins to delete its key. Token is the key's create revision; 0 = unknown.
func (k *claim) leave(token int64) *cleanup {
	work := &cleanup{done: make(chan struct{}), refused: make(chan error, 1)}
	k.isUsed, k.cleanup = false, work
	k.lease.client.spawn(func() { k.clean(work, token) })
	return work
}

func (k *claim) clean(work *cleanup, token int64) {
	l := k.lease
	for attempt := 0; ; attempt++ {
		err := k.remove(l.life, &token)
		if err == nil {
			break
		}
		if l.life.Err() != nil {
			return // The key expires with the lease.
		}
		l.client.config.Logger.Warn("lock clean-up failed", "key", k.key, "error", err)
		if !CanRetry(err) && !MayHaveHappened(err) && len(work.refused) == 0 {
			work.refused <- err
		}
		sleep(l.life, backoff(retryPause, sweepInterval, attempt))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	// The clean-up has waited for every pending fence.
	k.isInDoubt = k.isInDoubt && l.client.missedFences() != k.missedFences
	k.rest()
	close(work.done)
}

// remove deletes the key if it has this create revision, which it finds out first if that is 0. The
// condition makes the request harmless if it is executed late.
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

// rest frees a claim whose key is gone. If a late request may create the key again, it is checked from time to time.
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
