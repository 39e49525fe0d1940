package main

import (
	"fmt"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func init() {
	stories["connections"] = connections
	stories["small-puts"] = smallPuts
	stories["large-puts"] = largePuts
	stories["expiring-leases"] = expiringLeases
}

// count returns the number of keys below a prefix, or -1.
func (r *run) count(client *clientv3.Client, prefix string) int {
	response, err := client.Get(r.ctx, prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
	if !r.ok("count", err) {
		return -1
	}
	return int(response.Count)
}

// connections: so many clients connect at once and put a key. When all are connected, each reads.
func connections(r *run) {
	clients := make([]*clientv3.Client, r.size)
	together(r.size, func(number int) {
		clients[number] = r.client()
		_, err := clients[number].Put(r.ctx, fmt.Sprint("/connection/", number), "")
		r.ok("put", err)
	})
	r.expect("keys", r.count(clients[0], "/connection/"), r.size)
	together(r.size, func(number int) {
		_, err := clients[number].Get(r.ctx, fmt.Sprint("/connection/", number))
		r.ok("get", err)
		clients[number].Close()
	})
}

// smallPuts: so many puts at once, on one connection.
func smallPuts(r *run) {
	client := r.client()
	defer client.Close()
	together(r.size, func(number int) {
		_, err := client.Put(r.ctx, fmt.Sprint("/small/", number), "")
		r.ok("put", err)
	})
	r.expect("keys", r.count(client, "/small/"), r.size)
}

// largePuts: so many puts of 1 MB at once, on one connection. Then the same on a connection each.
func largePuts(r *run) {
	value := strings.Repeat("v", 1_000_000)
	shared := r.client()
	defer shared.Close()
	together(r.size, func(number int) {
		_, err := shared.Put(r.ctx, fmt.Sprint("/large/shared/", number), value)
		r.ok("put on one connection", err)
	})
	together(r.size, func(number int) {
		own := r.client()
		defer own.Close()
		_, err := own.Put(r.ctx, fmt.Sprint("/large/own/", number), value)
		r.ok("put on its own connection", err)
	})
	r.expect("keys", r.count(shared, "/large/"), 2*r.size)
}

// expiringLeases: so many leases, each with a key, end within the same second. A watch sees every key go.
func expiringLeases(r *run) {
	const workers = 500
	client := r.client()
	defer client.Close()
	deletions := client.Watch(r.ctx, "/leased/",
		clientv3.WithPrefix(), clientv3.WithFilterPut(), clientv3.WithCreatedNotify())
	<-deletions
	end := time.Now().Add(2*time.Second + time.Duration(r.size)*time.Millisecond)
	attached := make([]int, workers)
	together(workers, func(worker int) {
		for number := worker; number < r.size; number += workers {
			lease, err := client.Grant(r.ctx, max(2, int64(time.Until(end).Seconds())))
			if !r.ok("grant", err) {
				continue
			}
			_, err = client.Put(r.ctx, fmt.Sprint("/leased/", number), "", clientv3.WithLease(lease.ID))
			// On a slow machine the lease may have ended already.
			if (err == nil || !strings.Contains(err.Error(), "lease not found")) && r.ok("put", err) {
				attached[worker]++
			}
		}
	})
	left := 0
	for _, count := range attached {
		left += count
	}
	for left > 0 {
		response, isOpen := <-deletions
		if !r.ok("watch", response.Err()) || !isOpen {
			break
		}
		left -= len(response.Events)
	}
	r.expect("deletions that the watch missed", left, 0)
	r.expect("keys", r.count(client, "/leased/"), 0)
}
