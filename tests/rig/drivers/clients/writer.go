package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"
)

const setupTimeout = 2 * time.Minute

type client interface {
	put(ctx context.Context, key, value string) error
	get(ctx context.Context, key string) error
	// lease attaches the key to a new lease. It returns a function that renews the lease until it is lost.
	lease(ctx context.Context, key string, ttl int) (func() error, error)
	// watch returns once the watch exists, and reads it in the background.
	watch(key string) error
}

func write(s spec, endpoints []string) {
	var c, holder, watcher client
	if s.Protocol == "JSON" {
		// Patroni calls rarely. If these shared an endpoint, a timeout of one of the frequent calls would move all three.
		c, holder, watcher = newJSONClient(s, endpoints), newJSONClient(s, endpoints), newJSONClient(s, endpoints)
	} else {
		c = newGRPCClient(s, endpoints)
		holder, watcher = c, c
	}
	must(watcher.watch("quiet"))
	var held sync.WaitGroup
	for number := range s.Leases {
		held.Add(1)
		go hold(holder, s, number, sync.OnceFunc(held.Done))
	}
	held.Wait()
	note("ready", nil)
	limited := func(run func(context.Context) error) call {
		return func(ctx context.Context, _ *observation) error {
			ctx, cancel := context.WithTimeout(ctx, seconds(s.Deadline))
			defer cancel()
			return run(ctx)
		}
	}
	value := strings.Repeat("x", 1000)
	repeat("put", seconds(s.Interval), limited(func(ctx context.Context) error { return c.put(ctx, s.Name, value) }))
	pause(seconds(s.Interval / 2))
	repeat("get", seconds(s.Interval), limited(func(ctx context.Context) error { return c.get(ctx, s.Name) }))
}

// hold keeps one lease. A client's leases are renewed at different times, so that a pause meets them at every age.
func hold(c client, s spec, number int, taken func()) {
	time.Sleep(seconds(float64(s.TTL*number) / float64(3*s.Leases)))
	for pause(retryPause) {
		ctx, cancel := context.WithTimeout(context.Background(), setupTimeout)
		renew, err := c.lease(ctx, fmt.Sprint("lease/", s.Name, "/", number), s.TTL)
		cancel()
		if err == nil {
			taken()
			note("lease", renew())
			if !s.Replaces {
				return
			}
		}
	}
}

func note(kind string, err error) {
	report(observation{Kind: kind, Began: now()}, err)
}

func seconds(count float64) time.Duration {
	return time.Duration(count * float64(time.Second))
}
