package zetcd

import (
	"context"
	"errors"
	"maps"
	"sync"
)

const (
	// cachePageKeys is the number of keys per request, so that one timeout suits a prefix of any size.
	cachePageKeys = 2000
	// firstLoadsMax is how often a failover or a compaction may interrupt the first load.
	firstLoadsMax = 5
)

// errCacheSessionEnded makes a cache load its prefix again.
var errCacheSessionEnded = failure(ErrNotConnected, codeUnavailable, RetrySafe, "the cache's session ended")

// Cache is a local copy of the keys under a prefix, which is updated in the background. It always shows the keys as
// of one revision, so the changes of a transaction appear together. It is safe for concurrent use.
//
// After a reconnect, the cache loads the prefix again instead of resuming its watch. A restored cluster can reuse
// both its id and its revisions, so a resumed watch would not notice the restore.
type Cache struct {
	client *Client
	prefix string
	stop   context.CancelFunc
	// done is closed when the cache has stopped for good.
	done chan struct{}

	// mu guards the fields below, and the backlogs.
	mu       sync.RWMutex
	values   map[string]string
	revision int64
	err      error // why the cache is not current
	backlogs map[*backlog]struct{}
}

// feed is a watch that continues a load. It is valid only as long as the session that served the load.
type feed struct {
	session *session
	watch   *Watch
}

// CachePrefix loads the keys that start with prefix, and returns a cache that follows their changes.
//
// ctx applies only to the first load, which waits for keys that a recovery hides. The cache then runs until
// [Cache.Close] is called or the client is closed.
func (c *Client) CachePrefix(ctx context.Context, prefix string) (*Cache, error) {
	cache := &Cache{client: c, prefix: prefix, done: make(chan struct{}), backlogs: map[*backlog]struct{}{}}
	source, err := cache.loadFirst(ctx)
	if err != nil {
		return nil, err
	}
	life, stop := context.WithCancel(c.life)
	cache.stop = stop
	if !c.spawn(func() { cache.run(life, source) }) {
		stop()
		return nil, failure(ErrClosed, codeUnavailable, RetrySafe)
	}
	return cache, nil
}

func (c *Cache) loadFirst(ctx context.Context) (feed, error) {
	for interruptions, hasWarned := 0, false; ; {
		source, err := c.load(ctx)
		switch {
		case errors.Is(err, errCacheSessionEnded) || errors.Is(err, ErrCompacted):
			if interruptions++; interruptions < firstLoadsMax {
				continue
			}
		case errors.Is(err, ErrKeyHidden):
			if !hasWarned {
				hasWarned = true
				c.client.warnings.Warn("cache waits for hidden keys", "prefix", c.prefix, "error", err)
			}
			if pauseBefore(ctx, retryPauseMax) {
				continue
			}
		}
		return source, err
	}
}

// Get returns the value of a key, and whether the key exists. The key includes the prefix.
func (c *Cache) Get(key string) (string, bool) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	value, exists := c.values[key]
	return value, exists
}

// Len returns the number of keys.
func (c *Cache) Len() int {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return len(c.values)
}

// Snapshot returns a copy of all keys and values, and the revision at which the store had them.
func (c *Cache) Snapshot() (map[string]string, int64) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return maps.Clone(c.values), c.revision
}

// Revision returns the revision of the cached data. It decreases only if a restore reuses revisions.
func (c *Cache) Revision() int64 {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.revision
}

// IsCurrent reports whether the cache is receiving changes. Otherwise, it serves the last known data.
//
// It takes three election timeouts to notice that the member is cut off, and unanswered pings to notice that it hangs.
func (c *Cache) IsCurrent() bool { return c.Err() == nil }

// Err returns the reason why the cache is not current, or nil. Unless it is [ErrClosed], the cache keeps trying.
func (c *Cache) Err() error {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.err
}

// Close stops updating the cache. Its data remains readable.
func (c *Cache) Close() {
	c.stop()
	<-c.done
}

// run follows the store, and loads the prefix again whenever that fails, until life ends.
func (c *Cache) run(life context.Context, source feed) {
	defer close(c.done)
	defer c.fail(failure(ErrClosed, codeUnavailable, RetrySafe))
	for {
		err := c.follow(life, source)
		log := c.client.newFailureLog("cache not reloaded yet", "prefix", c.prefix)
		for failures := 0; err != nil; failures++ {
			if life.Err() != nil || errors.Is(err, ErrClosed) {
				return
			}
			c.fail(err)
			if failures == 0 {
				c.client.config.Logger.Warn("cache not current", "prefix", c.prefix, "error", err)
			}
			log.record(err)
			sleep(life, backoff(reconnectPause, reconnectPauseMax, failures))
			source, err = c.load(life)
		}
	}
}

// load replaces the cached data, and returns the feed of all later changes.
func (c *Cache) load(ctx context.Context) (feed, error) {
	limited, cancel := c.client.limited(ctx)
	s, err := c.client.ready(limited)
	cancel()
	if err != nil {
		return feed{}, err
	}
	values, revision, err := c.list(ctx, s)
	if err != nil {
		return feed{}, err
	}
	watch, err := c.client.Watch(ctx, c.prefix, WithPrefix(), WithRevision(revision+1), WithRequireLeader())
	if err != nil {
		return feed{}, err
	}
	if s.hasEnded() {
		watch.Close()
		return feed{}, errCacheSessionEnded
	}
	c.replace(values, revision)
	return feed{s, watch}, nil
}

// list reads the prefix in pages, all at one revision and in the session s.
func (c *Cache) list(ctx context.Context, s *session) (map[string]string, int64, error) {
	values := map[string]string{}
	request := OpGet(c.prefix, WithPrefix(), WithLimit(cachePageKeys))
	for {
		page, err := Do(ctx, c.client, request)
		if err == nil && s.hasEnded() {
			err = errCacheSessionEnded
		}
		if err != nil {
			return nil, 0, err
		}
		setDefault(&request.Revision, page.Header.Revision)
		for _, kv := range page.KVs {
			values[string(kv.Key)] = string(kv.Value)
		}
		if !page.More || len(page.KVs) == 0 {
			return values, request.Revision, nil
		}
		request.Key = []byte(string(page.KVs[len(page.KVs)-1].Key) + "\x00")
	}
}

// follow applies the changes of a feed, and returns the reason why it ended.
func (c *Cache) follow(life context.Context, source feed) error {
	defer source.watch.Close()
	ctx, cancel := source.session.bound(life)
	defer cancel()
	for life.Err() == nil {
		response, err := source.watch.Next(ctx)
		if source.session.hasEnded() { // The response may already come from the next session.
			return source.session.err
		}
		if err != nil {
			return err
		}
		c.apply(response)
	}
	return life.Err()
}

func (c *Cache) replace(values map[string]string, revision int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for b := range c.backlogs {
		b.noteAll(c.values, values)
	}
	c.values, c.revision, c.err = values, revision, nil
	c.tell()
}

func (c *Cache) apply(response *WatchResponse) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, event := range response.Events {
		key, now := string(event.KV.Key), entry{string(event.KV.Value), event.Type == EventTypePut}
		for b := range c.backlogs {
			b.note(key, entryOf(c.values, key), now)
		}
		if now.exists {
			c.values[key] = now.value
		} else {
			delete(c.values, key)
		}
	}
	c.revision = max(c.revision, response.Header.Revision)
	c.tell()
}

func (c *Cache) fail(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.err = err
	c.tell()
}
