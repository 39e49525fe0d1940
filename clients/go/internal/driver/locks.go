package main

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"zetcd"
)

// locks holds a client's locks, which all share one lease.
type locks struct {
	granting sync.Mutex
	lease    *zetcd.Lease
	byHandle sync.Map
}

func (l *locks) named(do command) *zetcd.Ownership {
	found, _ := l.byHandle.Load(cmp.Or(do.Handle, do.Key))
	lock, _ := found.(*zetcd.Ownership)
	return lock
}

// liveLease returns the lease that the locks share, granting a new one if there is no live lease.
func (c *client) liveLease(ttl int) (*zetcd.Lease, error) {
	c.locks.granting.Lock()
	defer c.locks.granting.Unlock()
	if lease := c.locks.lease; lease != nil {
		select {
		case <-lease.Done():
		default:
			return lease, nil
		}
	}
	var err error
	c.locks.lease, err = c.Lease(c, time.Duration(cmp.Or(ttl, 3600))*time.Second)
	return c.locks.lease, err
}

func (c *client) lock(do command) (object, error) {
	lease, err := c.liveLease(do.TTL)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(c)
	defer cancel()
	if do.WaitMS > 0 {
		defer time.AfterFunc(time.Duration(do.WaitMS)*time.Millisecond, cancel).Stop()
	}
	take := lease.Lock
	if do.Do == "try_lock" {
		take = lease.TryLock
	}
	lock, err := take(ctx, do.Key)
	// Poll, because the conformance dialogues expect a second attempt with the same lease to wait, whereas this client
	// rejects it.
	for do.Do == "lock" && errors.Is(err, zetcd.ErrInUse) && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
		lock, err = take(ctx, do.Key)
	}
	if do.Do == "try_lock" && (errors.Is(err, zetcd.ErrLocked) || errors.Is(err, zetcd.ErrInUse)) {
		return object{"token": "0"}, nil
	}
	if err != nil {
		return nil, err
	}
	c.locks.byHandle.Store(cmp.Or(do.Handle, do.Key), lock)
	return object{"token": text(lock.Token), "key": lock.Key}, nil
}

func (c *client) unlock(do command) error {
	if lock := c.locks.named(do); lock != nil {
		return lock.Release(c)
	}
	return nil
}

func (c *client) endLease() error {
	c.locks.granting.Lock()
	lease := c.locks.lease
	c.locks.granting.Unlock()
	if lease == nil {
		return nil
	}
	return lease.Close(c)
}
