package zetcd

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
)

// CacheUpdate describes how a [Cache] differs from what the previous update showed.
type CacheUpdate struct {
	// Changes has one element for each key whose value differs, in key order.
	Changes []CacheChange
	// Revision is the revision of the data after the changes.
	Revision int64
	// IsCurrent is the result of [Cache.IsCurrent] at that moment.
	IsCurrent bool
}

// CacheChange is a key that was created, changed or deleted.
type CacheChange struct {
	Key string
	// Value is the new value. It is empty if the key was deleted.
	Value     string
	IsDeleted bool
}

// Updates returns an iterator that first yields all keys, and then an update whenever values change or the cache
// stops or resumes being current. This includes the changes that a reload finds. When ctx is done or the cache is
// closed, the iterator yields an error with the reason and stops.
//
// A slow loop does not delay the cache or other loops. It receives the net change of several revisions in one update.
// Use a [Watch] if you need every event.
func (c *Cache) Updates(ctx context.Context) iter.Seq2[CacheUpdate, error] {
	return func(yield func(CacheUpdate, error) bool) {
		b := c.subscribe()
		defer c.unsubscribe(b)
		for isFirst, wasCurrent := true, false; ctx.Err() == nil; isFirst = false {
			update, err := c.take(b)
			isNews := isFirst || len(update.Changes) > 0 || update.IsCurrent != wasCurrent
			if isNews && !yield(update, nil) {
				return
			}
			if errors.Is(err, ErrClosed) {
				yield(CacheUpdate{}, err)
				return
			}
			wasCurrent = update.IsCurrent
			select {
			case <-b.news:
			case <-ctx.Done():
			}
		}
		yield(CacheUpdate{}, expired(ctx, RetrySafe, "the cache had no update"))
	}
}

// entry is the state of one key.
type entry struct {
	value  string
	exists bool
}

func entryOf(values map[string]string, key string) entry {
	value, exists := values[key]
	return entry{value, exists}
}

// backlog records what one loop over [Cache.Updates] has not seen yet. It is bounded by the keys that the loop saw
// last and those that exist now, however many changes came between.
type backlog struct {
	// seen holds, for each key that differs now, the state that the loop saw last.
	seen map[string]entry
	// news is signaled when there may be an update.
	news chan struct{}
}

func (b *backlog) note(key string, before, now entry) {
	if seen, differs := b.seen[key]; differs {
		before = seen
	}
	if before == now {
		delete(b.seen, key)
	} else {
		b.seen[key] = before
	}
}

// noteAll compares values, because a restored cluster can have another value at the same revision.
func (b *backlog) noteAll(before, now map[string]string) {
	for key, value := range now {
		b.note(key, entryOf(before, key), entry{value, true})
	}
	for key, value := range before {
		if _, exists := now[key]; !exists {
			b.note(key, entry{value, true}, entry{})
		}
	}
}

func (c *Cache) subscribe() *backlog {
	c.mu.Lock()
	defer c.mu.Unlock()
	b := &backlog{seen: make(map[string]entry, len(c.values)), news: make(chan struct{}, 1)}
	b.noteAll(nil, c.values)
	c.backlogs[b] = struct{}{}
	return b
}

func (c *Cache) unsubscribe(b *backlog) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.backlogs, b)
}

// take empties a backlog. It also returns the reason why the cache is not current.
func (c *Cache) take(b *backlog) (CacheUpdate, error) {
	c.mu.RLock() // Only this loop and the holder of the write lock use b.
	update, err := CacheUpdate{Revision: c.revision, IsCurrent: c.err == nil}, c.err
	for key := range b.seen {
		value, exists := c.values[key]
		update.Changes = append(update.Changes, CacheChange{Key: key, Value: value, IsDeleted: !exists})
	}
	b.seen = map[string]entry{}
	c.mu.RUnlock()
	slices.SortFunc(update.Changes, func(a, b CacheChange) int { return strings.Compare(a.Key, b.Key) })
	return update, err
}

func (c *Cache) tell() {
	for b := range c.backlogs {
		signal(b.news)
	}
}
