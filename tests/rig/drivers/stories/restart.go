package main

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func init() { stories["rolling-restart"] = rollingRestart }

// rollingRestart: so many callers put and get, and a lease is kept alive, while each member restarts in turn.
func rollingRestart(r *run) {
	client := r.client()
	defer client.Close()
	lease, err := client.Grant(r.ctx, 20)
	if !r.ok("grant", err) {
		return
	}
	renewals, err := client.KeepAlive(r.ctx, lease.ID)
	if !r.ok("keep-alive", err) {
		return
	}
	var isOver atomic.Bool
	go func() {
		ask("restart")
		isOver.Store(true)
	}()
	together(r.size, func(number int) {
		key := fmt.Sprint("/restart/", number)
		puts := 0
		for !isOver.Load() {
			puts = putAndGet(r, client, key, puts)
			time.Sleep(10 * time.Millisecond)
		}
	})
	for len(renewals) > 0 {
		<-renewals
	}
	select {
	case _, isOpen := <-renewals:
		if !isOpen {
			r.ok("keep-alive", fmt.Errorf("it has ended"))
		}
	default:
	}
	_, err = client.KeepAliveOnce(r.ctx, lease.ID)
	r.ok("the lease", err)
}

// putAndGet puts a key that has this version, checks that the put happened once, and returns the new version.
func putAndGet(r *run, client *clientv3.Client, key string, version int) int {
	ctx, cancel := context.WithTimeout(r.ctx, time.Minute)
	defer cancel()
	_, err := client.Put(ctx, key, "")
	isPut := r.ok("put", err)
	response, err := client.Get(ctx, key)
	if !r.ok("get", err) {
		return -1
	}
	found := 0
	if len(response.Kvs) > 0 {
		found = int(response.Kvs[0].Version)
	}
	if isPut && version >= 0 {
		r.expect("versions that one put added", found-version, 1)
	}
	if !isPut {
		// It may still happen.
		return -1
	}
	return found
}
