package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// A call makes one request, and adds what it learns to the observation.
type call func(context.Context, *observation) error

func fetch(web *http.Client, url string) call {
	return func(ctx context.Context, _ *observation) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		must(err)
		response, err := web.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("%s answered %s: %.200s", url, response.Status, body)
		}
		return err
	}
}

// list reads a prefix with RangeStream, which clientv3 never retries.
func list(client *clientv3.Client, prefix string) call {
	return func(ctx context.Context, seen *observation) error {
		stream, err := client.GetStream(ctx, prefix, clientv3.WithPrefix())
		if err != nil {
			return err
		}
		whole, err := clientv3.GetStreamToGetResponse(stream)
		if err != nil {
			return err
		}
		seen.Revision, seen.Keys = whole.Header.GetRevision(), len(whole.Kvs)
		if whole.Header == nil || whole.More {
			seen.Surprise = "a list succeeded without its last part"
		} else if whole.Count != int64(seen.Keys) {
			seen.Surprise = fmt.Sprintf("a list succeeded with %d of %d keys", seen.Keys, whole.Count)
		}
		return nil
	}
}

func keepWatching(client *clientv3.Client, prefix string) {
	for open := true; open; open = pause(interval) {
		err := watch(client, prefix)
		report(observation{Kind: "watch", Began: now()}, err)
	}
}

// watch returns why the watch ended. It asks for no progress notifications, like the programs that read Events[0].
func watch(client *clientv3.Client, prefix string) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var revision int64
	for response := range client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithCreatedNotify()) {
		seen := observation{Kind: "watch", Began: now(), Revision: revision, Keys: len(response.Events)}
		switch {
		case response.Err() != nil:
			return response.Err()
		case response.Created:
			seen.Kind, revision = "created", response.Header.Revision
		case seen.Keys == 0:
			seen.Surprise = fmt.Sprintf("the watch of %q received a response without events", prefix)
		default:
			revision = response.Events[0].Kv.ModRevision
		}
		report(seen, nil)
	}
	return errors.New("the watch channel closed")
}
