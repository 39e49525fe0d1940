package zetcd

import (
	"context"
	"errors"
	"iter"
)

// Observe returns an iterator that yields the current leader's key, and yields again whenever the leader or its
// value changes. Iteration continues until ctx is done, at which point the final pair contains the error.
func (c *Client) Observe(ctx context.Context, name string) iter.Seq2[KeyValue, error] {
	return func(yield func(KeyValue, error) bool) {
		o := observer{client: c, yield: yield}
		log := c.newFailureLog("leader not observed", "election", name)
		for !o.isOver {
			err := o.follow(ctx, name)
			if err != nil && (ctx.Err() != nil || !CanRetry(err) && !errors.Is(err, ErrCompacted)) {
				yield(KeyValue{}, err)
				return
			}
			log.record(err)
		}
	}
}

type observer struct {
	client *Client
	yield  func(KeyValue, error) bool
	isOver bool  // the user wants no more
	seen   int64 // revision of what was said last
}

func (o *observer) say(kv KeyValue) {
	if kv.ModRevision > o.seen {
		o.seen = kv.ModRevision
		o.isOver = !o.yield(kv, nil)
	}
}

// follow tracks the current leader until its key is deleted. If there is no leader, it waits for one to appear.
func (o *observer) follow(ctx context.Context, name string) error {
	found, err := Do(ctx, o.client, oldestOf(name))
	if err != nil {
		return err
	}
	next := WithRevision(found.Header.Revision + 1)
	if len(found.KVs) == 0 {
		return o.watch(ctx, name+"/", func(Event) bool { return false }, next, WithPrefix(), WithFilter(WatchFilterNodelete))
	}
	o.say(found.KVs[0])
	return o.watch(ctx, string(found.KVs[0].Key), func(event Event) bool {
		if event.Type == EventTypePut {
			o.say(event.KV)
		}
		return event.Type == EventTypePut
	}, next)
}

// watch passes each event to goesOn, until goesOn returns false or the caller stops iterating.
func (o *observer) watch(ctx context.Context, key string, goesOn func(Event) bool, options ...WatchOption) error {
	if o.isOver {
		return nil
	}
	w, err := o.client.Watch(ctx, key, options...)
	if err != nil {
		return err
	}
	defer w.Close()
	for event, err := range w.Events(ctx) {
		if err != nil || !goesOn(event) || o.isOver {
			return err
		}
	}
	return nil
}
