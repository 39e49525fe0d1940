package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

func init() {
	stories["overtaken-lists"] = overtakenLists
}

// overtakenLists: so many keys of 10 kB are listed while history is compacted again and again.
// Each list is whole, or fails because its revision is compacted.
func overtakenLists(r *run) {
	const writers = 20
	client, value := r.client(), strings.Repeat("v", 10_000)
	together(writers, func(writer int) {
		for number := writer; number < r.size; number += writers {
			_, err := client.Put(r.ctx, fmt.Sprint("/list/", number), value)
			r.ok("put", err)
		}
	})
	listing, stop := context.WithCancel(r.ctx)
	var compactor sync.WaitGroup
	compactor.Go(func() { compactWhile(listing, r) })
	together(3, func(int) {
		for round := range 4 {
			response, err := client.Get(r.ctx, "/list/", clientv3.WithPrefix(), clientv3.WithLimit(int64(round%2*r.size)))
			if !errors.Is(err, rpctypes.ErrCompacted) && r.ok("list", err) {
				r.expect("keys", len(response.Kvs), r.size)
			}
		}
	})
	stop()
	compactor.Wait()
}

// compactWhile compacts up to what a watcher has seen: the bystander's watch is to keep its history.
func compactWhile(listing context.Context, r *run) {
	client := r.client()
	events := client.Watch(listing, "/compaction", clientv3.WithCreatedNotify())
	for response := range events {
		if len(response.Events) > 0 {
			_, err := client.Compact(r.ctx, response.Events[0].Kv.ModRevision)
			r.ok("compact", err)
		}
		_, err := client.Put(r.ctx, "/compaction", "")
		r.ok("put", err)
	}
}
