package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// watchesPerClient is what each has when there are many clients.
const watchesPerClient = 200

func init() {
	stories["watches-of-one-client"] = func(r *run) { withClientv3(r, r.size) }
	stories["watches-of-many-clients"] = func(r *run) { withClientv3(r, watchesPerClient) }
	stories["watches-in-one-stream"] = func(r *run) { withoutWaiting(r, r.size) }
	stories["watches-in-many-streams"] = func(r *run) { withoutWaiting(r, watchesPerClient) }
	stories["watchers-of-a-large-value"] = watchersOfALargeValue
}

func watchedKey(client, number int) string {
	return fmt.Sprint("/watched/", client, "/", number)
}

// withClientv3: so many watches are opened at once. Half are cancelled, the rest is dropped with their clients.
// clientv3 creates the watches of one client one after the other, and cancels them all at once.
func withClientv3(r *run, perClient int) {
	clients := make([]*clientv3.Client, max(1, r.size/perClient))
	channels := make([][]clientv3.WatchChan, len(clients))
	cancelled, cancel := context.WithCancel(r.ctx)
	together(len(clients), func(client int) {
		clients[client] = r.client()
		for number := range perClient {
			ctx := []context.Context{r.ctx, cancelled}[number%2]
			channel := clients[client].Watch(ctx, watchedKey(client, number), clientv3.WithCreatedNotify())
			created := <-channel
			if !r.ok("create", created.Err()) {
				return
			}
			channels[client] = append(channels[client], channel)
		}
	})
	cancel()
	together(len(clients), func(client int) {
		defer clients[client].Close()
		// The stream has survived the cancellations if an old and a new watch get an event.
		last := clients[client].Watch(r.ctx, watchedKey(client, 0))
		_, err := clients[client].Put(r.ctx, watchedKey(client, 0), "")
		if r.ok("put", err) && len(channels[client]) > 0 {
			for _, channel := range []clientv3.WatchChan{channels[client][0], last} {
				response := <-channel
				r.ok("watch", response.Err())
				r.expect("events", len(response.Events), 1)
			}
		}
	})
}

// withoutWaiting: as other libraries do, clients send all creations without waiting for an answer.
// Then they cancel all in the same way, create them again, and disconnect.
func withoutWaiting(r *run, perClient int) {
	clients := make([]*clientv3.Client, max(1, r.size/perClient))
	streams := make([]pb.Watch_WatchClient, len(clients))
	together(len(clients), func(client int) {
		clients[client] = r.client()
		stream, err := pb.NewWatchClient(clients[client].ActiveConnection()).Watch(r.ctx)
		if r.ok("open", err) {
			streams[client] = stream
		}
	})
	for _, isCreation := range []bool{true, false, true} {
		together(len(clients), func(client int) {
			if streams[client] != nil && !r.ok("stream", exchange(streams[client], client, perClient, isCreation)) {
				streams[client] = nil
			}
		})
	}
	together(len(clients), func(client int) { clients[client].Close() })
}

// exchange sends count creations or cancellations, and reads their answers, which must come in order.
func exchange(stream pb.Watch_WatchClient, client, count int, isCreation bool) error {
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		for number := range count {
			id := int64(number + 1)
			request := &pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{
				CancelRequest: &pb.WatchCancelRequest{WatchId: id}}}
			if isCreation {
				request.RequestUnion = &pb.WatchRequest_CreateRequest{
					CreateRequest: &pb.WatchCreateRequest{Key: []byte(watchedKey(client, number)), WatchId: id}}
			}
			// The reader gets the error.
			if stream.Send(request) != nil {
				return
			}
		}
	}()
	for number := range count {
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		if response.WatchId != int64(number+1) || response.Created != isCreation || response.Canceled == isCreation {
			return errors.New("another answer than was asked for: " + response.CancelReason)
		}
	}
	<-sent
	return nil
}

// watchersOfALargeValue: so many clients watch one key, which gets 1 MB. None loses its stream.
func watchersOfALargeValue(r *run) {
	clients := make([]*clientv3.Client, r.size)
	streams := make([]pb.Watch_WatchClient, r.size)
	together(r.size, func(client int) {
		clients[client] = r.client()
		stream, err := pb.NewWatchClient(clients[client].ActiveConnection()).Watch(r.ctx)
		if r.ok("open", err) && r.ok("create", exchange(stream, 0, 1, true)) {
			streams[client] = stream
		}
	})
	_, err := clients[0].Put(r.ctx, watchedKey(0, 0), strings.Repeat("v", 1_000_000))
	isPut := r.ok("put", err)
	together(r.size, func(client int) {
		defer clients[client].Close()
		if isPut && streams[client] != nil {
			if response, err := streams[client].Recv(); r.ok("event", err) {
				r.expect("events", len(response.Events), 1)
			}
		}
	})
}
