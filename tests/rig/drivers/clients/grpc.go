package main

import (
	"context"
	"errors"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// grpcClient is clientv3 with its default retries and load balancing.
type grpcClient struct {
	*clientv3.Client
	needsLeader bool
}

func newGRPCClient(s spec, endpoints []string) grpcClient {
	c, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: setupTimeout})
	must(err)
	return grpcClient{c, s.NeedsLeader}
}

func (c grpcClient) put(ctx context.Context, key, value string) error {
	_, err := c.Put(ctx, key, value)
	return err
}

func (c grpcClient) get(ctx context.Context, key string) error {
	_, err := c.Get(ctx, key)
	return err
}

func (c grpcClient) lease(ctx context.Context, key string, ttl int) (func() error, error) {
	granted, err := c.Grant(ctx, int64(ttl))
	if err != nil {
		return nil, err
	}
	_, err = c.Put(ctx, key, "", clientv3.WithLease(granted.ID))
	return func() error {
		renewals, err := c.KeepAlive(context.Background(), granted.ID)
		for err == nil && <-renewals != nil {
		}
		return errors.Join(errors.New("the keep-alive channel closed"), err)
	}, err
}

func (c grpcClient) watch(key string) error {
	ctx := context.Background()
	if c.needsLeader {
		ctx = clientv3.WithRequireLeader(ctx)
	}
	responses := c.Watch(ctx, key, clientv3.WithCreatedNotify())
	if first := <-responses; !first.Created {
		return fmt.Errorf("the watch was not created: %v", first.Err())
	}
	go func() {
		for response := range responses {
			if response.Err() != nil || len(response.Events) > 0 {
				note("watch", response.Err())
				return
			}
		}
		note("watch", errors.New("the watch channel closed"))
	}()
	return nil
}
