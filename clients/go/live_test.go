package zetcd

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"slices"
	"testing"
	"time"

	"zetcd/curve"
)

// TestLive runs against an existing cluster and cleans up after itself.
func TestLive(t *testing.T) {
	endpoint := os.Getenv("ZETCD_ENDPOINT")
	if endpoint == "" {
		t.Skip("ZETCD_ENDPOINT names no cluster")
	}
	config := Config{Endpoints: []string{endpoint}}
	if file := os.Getenv("ZETCD_SERVER_KEYS"); file != "" {
		keys, err := curve.Load(file, "")
		if err != nil {
			t.Fatal(err)
		}
		config.Security = keys
	}
	c := startClient(t, config)
	prefix := fmt.Sprintf("go-client-test/%d/", time.Now().UnixNano())
	t.Cleanup(func() { _, _ = c.Delete(context.Background(), prefix, WithPrefix()) })
	t.Run("keys", func(t *testing.T) { liveKeys(t, c, prefix) })
	t.Run("watch", func(t *testing.T) { liveWatch(t, c, prefix+"watch/") })
	t.Run("cache", func(t *testing.T) { liveCache(t, config, prefix+"cache/") })
	t.Run("lock", func(t *testing.T) { liveLock(t, c, prefix+"lock") })
	t.Run("election", func(t *testing.T) { liveElection(t, c, prefix+"election") })
	for name, recipe := range map[string]func(*testing.T, Config, string){
		"lead": liveLeadAgain, "slow-leader": liveSlowLeader, "register": liveRegister, "stranger": liveStranger,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			recipe(t, config, prefix+name)
		})
	}
}

func liveKeys(t *testing.T, c *Client, prefix string) {
	if _, err := c.Put(t.Context(), prefix+"a", "1"); err != nil {
		t.Fatal(err)
	}
	response, err := c.Txn().If(Value(prefix+"a").Equal("1")).Then(OpPut(prefix+"b", "2"), OpGet(prefix, WithPrefix())).Commit(t.Context())
	if err != nil || !response.Succeeded || len(response.Responses[1].(*RangeResponse).KVs) != 2 {
		t.Errorf("%+v, %v", response, err)
	}
	deleted, err := c.Delete(t.Context(), prefix, WithPrefix(), WithPrevKV())
	if err != nil || deleted.Deleted != 2 || string(deleted.PrevKVs[1].Value) != "2" {
		t.Errorf("%+v, %v", deleted, err)
	}
	if _, err := c.Put(t.Context(), "", "1"); !errors.Is(err, ErrEmptyKey) {
		t.Errorf("without a key a put says %v", err)
	}
}

func liveWatch(t *testing.T, c *Client, prefix string) {
	w, err := c.Watch(t.Context(), prefix, WithPrefix())
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	const count = 200
	go func() {
		for i := range count {
			_, _ = c.Put(context.Background(), prefix+"a", fmt.Sprint(i))
		}
	}()
	i := 0
	for event, err := range w.Events(t.Context()) {
		if err != nil || string(event.KV.Value) != fmt.Sprint(i) {
			t.Fatalf("event %d is %s, %v", i, event.KV.Value, err)
		}
		if i++; i == count {
			break
		}
	}
}

// liveCache reads updates late, so that they merge, and then closes the client.
func liveCache(t *testing.T, config Config, prefix string) {
	c := startClient(t, config)
	write := func(operations ...Operation) int64 {
		done, err := c.Txn().Then(operations...).Commit(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return done.Header.Revision
	}
	a, b, brief, same := prefix+"a", prefix+"b", prefix+"brief", prefix+"same"
	loaded := write(OpPut(a, "1"), OpPut(same, ""))
	cache, err := c.CachePrefix(t.Context(), prefix)
	if err != nil {
		t.Fatal(err)
	}
	defer cache.Close()
	next, stop := iter.Pull2(cache.Updates(t.Context()))
	defer stop()
	expect := func(revision int64, isCurrent bool, changes ...CacheChange) {
		t.Helper()
		update, err, _ := next()
		if err != nil || update.Revision < revision || update.IsCurrent != isCurrent || !slices.Equal(update.Changes, changes) {
			t.Fatalf("%+v, %v", update, err)
		}
	}
	expect(loaded, true, CacheChange{Key: a, Value: "1"}, CacheChange{Key: same})
	write(OpPut(brief, "1"), OpPut(b, "1"), OpPut(same, "other"))
	write(OpDelete(brief), OpDelete(a), OpPut(same, ""))
	last := write(OpPut(b, "2"))
	for update, err := range cache.Updates(t.Context()) {
		if err != nil || update.Revision >= last {
			break
		}
	}
	expect(last, true, CacheChange{Key: a, IsDeleted: true}, CacheChange{Key: b, Value: "2"})
	_ = c.Close()
	expect(last, false)
	if _, err, _ := next(); !errors.Is(err, ErrClosed) || !errors.Is(cache.Err(), ErrClosed) {
		t.Errorf("the loop ends with %v, and the cache with %v", err, cache.Err())
	}
	if value, _ := cache.Get(b); value != "2" || cache.Len() != 2 || cache.Revision() < last {
		t.Errorf("a closed cache has %q among %d keys", value, cache.Len())
	}
	if _, err := c.CachePrefix(t.Context(), prefix); !errors.Is(err, ErrClosed) {
		t.Errorf("a closed client says %v", err)
	}
}

func newLease(t *testing.T, c *Client) *Lease {
	t.Helper()
	lease, err := c.Lease(t.Context(), 10*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = lease.Close(context.Background()) })
	return lease
}

func liveLock(t *testing.T, c *Client, name string) {
	first, second := newLease(t, c), newLease(t, c)
	held, err := first.Lock(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := second.TryLock(t.Context(), name); !errors.Is(err, ErrLocked) {
		t.Errorf("TryLock says %v", err)
	}
	next := make(chan *Ownership)
	go func() {
		lock, err := second.Lock(t.Context(), name)
		if err != nil {
			t.Error(err)
		}
		next <- lock
	}()
	checkOwner := func(want bool) {
		if response, err := c.Txn().If(held.IsOwner()).Commit(t.Context()); err != nil || response.Succeeded != want {
			t.Errorf("IsOwner is not %t: %+v, %v", want, response, err)
		}
	}
	checkOwner(true)
	if err := held.Release(t.Context()); err != nil {
		t.Error(err)
	}
	checkOwner(false)
	if lock := <-next; lock == nil || lock.Token <= held.Token {
		t.Errorf("%+v follows %+v", lock, held)
	}
}

func liveElection(t *testing.T, c *Client, name string) {
	if _, err := c.Leader(t.Context(), name); !errors.Is(err, ErrElectionNoLeader) {
		t.Errorf("before the election: %v", err)
	}
	leaders := make(chan string, 10)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		for kv, err := range c.Observe(ctx, name) {
			if err == nil {
				leaders <- string(kv.Value)
			}
		}
	}()
	for _, leader := range []string{"ann", "bob"} {
		own, err := newLease(t, c).Campaign(t.Context(), name, leader)
		if err != nil {
			t.Fatal(err)
		}
		if seen := <-leaders; seen != leader {
			t.Errorf("%s leads, %s is seen", leader, seen)
		}
		if err := own.Proclaim(t.Context(), leader+"!"); err != nil {
			t.Error(err)
		}
		if seen := <-leaders; seen != leader+"!" {
			t.Errorf("%s! leads, %s is seen", leader, seen)
		}
		if err := own.Release(t.Context()); err != nil {
			t.Error(err)
		}
	}
}
