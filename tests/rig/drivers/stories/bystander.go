package main

import (
	"errors"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	bystanderKey   = "/bystander"
	bystanderPause = 20 * time.Millisecond
)

// startBystander starts a client that has no part in the story: it puts one key again and again, and watches it.
// The function that it returns stops it, checks that the watch missed nothing, and returns the seconds
// of the puts, sorted.
func startBystander(r *run) func() []float64 {
	client := r.client()
	watch := client.Watch(r.ctx, bystanderKey, clientv3.WithCreatedNotify())
	<-watch

	var waits []float64
	var revisions []int64
	stop, stopped := make(chan struct{}), make(chan struct{})
	put := func() {
		began := time.Now()
		response, err := client.Put(r.ctx, bystanderKey, "")
		waits = append(waits, time.Since(began).Seconds())
		if r.ok("the bystander's put", err) {
			revisions = append(revisions, response.Header.Revision)
		}
	}
	go func() {
		defer close(stopped)
		for {
			select {
			case <-stop:
				put()
				return
			case <-time.After(bystanderPause):
				put()
			}
		}
	}()
	return func() []float64 {
		close(stop)
		<-stopped
		r.ok("the bystander's watch", seesAll(watch, revisions))
		client.Close()
		slices.Sort(waits)
		return waits
	}
}

// seesAll reads a watch until it has shown these revisions. It may show others: a put that failed may have happened.
func seesAll(watch clientv3.WatchChan, revisions []int64) error {
	var last int64
	for len(revisions) > 0 {
		response, isOpen := <-watch
		if err := response.Err(); err != nil {
			return err
		}
		if !isOpen {
			return errors.New("it has ended")
		}
		for _, event := range response.Events {
			revision := event.Kv.ModRevision
			if revision <= last {
				return errors.New("an event is repeated")
			}
			last = revision
			if len(revisions) > 0 && revision > revisions[0] {
				return errors.New("an event is missing")
			}
			if len(revisions) > 0 && revision == revisions[0] {
				revisions = revisions[1:]
			}
		}
	}
	return nil
}
