package main

import (
	"context"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// pagedList returns an operation that reads all keys in pages of Limit keys. Its client knows every endpoint, and
// therefore sends the pages to the members in turn. A key is created after the first page, as in a live cluster, so the
// other pages are read at a past revision.
func (r *Run) pagedList() (Operation, error) {
	client, err := newClient(clientv3.Config{Endpoints: r.spec.Endpoints, DialTimeout: 10 * time.Second})
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context, worker *Worker) (string, error) {
		options := []clientv3.OpOption{clientv3.WithRange("bench0"), clientv3.WithLimit(int64(r.spec.Limit))}
		page, err := client.Get(ctx, "bench/", options...)
		if err != nil {
			return "", err
		}
		if err := r.create(ctx, worker); err != nil {
			return "", err
		}
		options = append(options, clientv3.WithRev(page.Header.Revision))
		left := page.Count - int64(len(page.Kvs))
		for page.More {
			if page, err = client.Get(ctx, string(page.Kvs[len(page.Kvs)-1].Key)+"\x00", options...); err != nil {
				return "", err
			}
			left -= int64(len(page.Kvs))
		}
		if left != 0 {
			return "", fmt.Errorf("the pages differ from the count by %d keys", left)
		}
		return "", nil
	}, nil
}

// catchUp watches from the first revision until it has seen the puts of all loaded keys.
func (r *Run) catchUp(ctx context.Context, worker *Worker) (string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	count := 0
	for response := range worker.client.Watch(ctx, "bench/", clientv3.WithPrefix(), clientv3.WithRev(1)) {
		if err := response.Err(); err != nil {
			return "", err
		}
		if count += len(response.Events); count >= r.spec.Preload {
			return "", nil
		}
	}
	return "", fmt.Errorf("the watch ended after %d of %d events", count, r.spec.Preload)
}
