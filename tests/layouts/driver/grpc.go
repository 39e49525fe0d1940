package main

import (
	"context"
	"errors"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// grpcClient is clientv3 with its default retries and load balancing.
type grpcClient struct{ *clientv3.Client }

func newGRPCClient(s spec) grpcClient {
	c, err := clientv3.New(clientv3.Config{Endpoints: s.Endpoints, DialTimeout: setupTimeout})
	must(err)
	return grpcClient{c}
}

func (c grpcClient) put(ctx context.Context, key, value string) error {
	_, err := c.Put(ctx, key, value)
	return err
}

func (c grpcClient) get(ctx context.Context, key string) error {
	_, err := c.Get(ctx, key)
	return err
}

func (c grpcClient) lease(ctx context.Context, key string, ttl int) error {
	granted, err := c.Grant(ctx, int64(ttl))
	if err != nil {
		return err
	}
	renewals, err := c.KeepAlive(context.Background(), granted.ID)
	if err != nil {
		return err
	}
	go func() {
		for range renewals {
		}
		report("lease", 0, errors.New("the keep-alive channel closed"))
	}()
	_, err = c.Put(ctx, key, "", clientv3.WithLease(granted.ID))
	return err
}

func (c grpcClient) watch(key string) error {
	responses := c.Watch(context.Background(), key, clientv3.WithCreatedNotify())
	if first := <-responses; !first.Created {
		return fmt.Errorf("the watch was not created: %v", first.Err())
	}
	go func() {
		for response := range responses {
			if response.Err() != nil || len(response.Events) > 0 {
				report("watch", 0, response.Err())
				return
			}
		}
		report("watch", 0, errors.New("the watch channel closed"))
	}()
	return nil
}
