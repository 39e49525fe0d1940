package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"
)

const retryPause = time.Second

type object = map[string]any

// jsonClient chooses endpoints as Patroni does. It divides a call's deadline among the endpoints, and moves to the next
// one only after a transport error or a timeout. After an error status, such as 503, it retries at the same endpoint.
type jsonClient struct {
	endpoints []string
	moves     atomic.Int64
	http      http.Client
}

func newJSONClient(s spec, endpoints []string) *jsonClient {
	timeout := seconds(s.Deadline / float64(len(endpoints)))
	transport := &http.Transport{ResponseHeaderTimeout: timeout}
	return &jsonClient{endpoints: endpoints, http: http.Client{Transport: transport}}
}

// attempt sends one request. An error from read counts as a transport error.
func (c *jsonClient) attempt(ctx context.Context, path string, body object, read func(*json.Decoder) error) error {
	moves := c.moves.Load()
	text, err := json.Marshal(body)
	must(err)
	url := c.endpoints[int(moves)%len(c.endpoints)] + "/v3/" + path
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(text))
	must(err)
	request.Header.Set("Content-Type", "application/json")
	response, err := c.http.Do(request)
	if err == nil {
		defer response.Body.Close()
		if response.StatusCode != http.StatusOK {
			reason, _ := io.ReadAll(response.Body)
			return fmt.Errorf("%s: %s", response.Status, bytes.TrimSpace(reason))
		}
		err = read(json.NewDecoder(response.Body))
	}
	if err != nil && ctx.Err() == nil {
		c.moves.CompareAndSwap(moves, moves+1)
	}
	return err
}

// retry repeats the action until it succeeds or the context expires.
func retry(ctx context.Context, action func() error) error {
	for {
		pause := time.After(retryPause)
		err := action()
		if err == nil || ctx.Err() != nil {
			return err
		}
		select {
		case <-ctx.Done():
		case <-pause:
		}
		if ctx.Err() != nil {
			return err
		}
	}
}

func into(answer any) func(*json.Decoder) error {
	return func(decoder *json.Decoder) error { return decoder.Decode(answer) }
}

func (c *jsonClient) call(ctx context.Context, path string, body object, answer any) error {
	return retry(ctx, func() error { return c.attempt(ctx, path, body, into(answer)) })
}

func (c *jsonClient) put(ctx context.Context, key, value string) error {
	return c.call(ctx, "kv/put", object{"key": []byte(key), "value": []byte(value)}, &object{})
}

func (c *jsonClient) get(ctx context.Context, key string) error {
	return c.call(ctx, "kv/range", object{"key": []byte(key)}, &object{})
}

func (c *jsonClient) lease(ctx context.Context, key string, ttl int) (func() error, error) {
	var granted struct{ ID string }
	if err := c.call(ctx, "lease/grant", object{"TTL": ttl}, &granted); err != nil {
		return nil, err
	}
	third := seconds(float64(ttl) / 3)
	return func() (err error) {
		for ; err == nil; err = c.renew(granted.ID, 2*third) {
			time.Sleep(third)
		}
		return err
	}, c.attempt(ctx, "kv/put", object{"key": []byte(key), "lease": granted.ID}, into(&object{}))
}

func (c *jsonClient) renew(id string, remaining time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), remaining)
	defer cancel()
	return retry(ctx, func() error {
		var answer struct {
			Result struct {
				TTL int64 `json:",string"`
			}
		}
		err := c.attempt(ctx, "lease/keepalive", object{"ID": id}, into(&answer))
		if err == nil && answer.Result.TTL <= 0 {
			return errors.New("the lease was not renewed")
		}
		return err
	})
}

type watchResult struct {
	Header struct {
		Revision int64 `json:",string"`
	}
	Created, Canceled bool
	Compacted         int64 `json:"compact_revision,string"`
	Events            []object
}

// watch resumes a broken stream after the last revision that the server has confirmed.
func (c *jsonClient) watch(key string) error {
	var next int64
	created := make(chan struct{})
	read := func(decoder *json.Decoder) error {
		for {
			var line struct{ Result *watchResult }
			if err := decoder.Decode(&line); err != nil {
				return err
			}
			switch result := line.Result; {
			case result == nil:
				return errors.New("the stream failed")
			case result.Canceled || result.Compacted > 0:
				note("watch", fmt.Errorf("canceled at revision %d, compacted to %d", next, result.Compacted))
				return nil
			case len(result.Events) > 0:
				note("watch", nil)
				return nil
			case next == 0:
				next = result.Header.Revision + 1
				close(created)
			case !result.Created:
				next = max(next, result.Header.Revision+1)
			}
		}
	}
	ctx := context.Background()
	go retry(ctx, func() error {
		return c.attempt(ctx, "watch", object{"create_request": object{"key": []byte(key), "start_revision": next}}, read)
	})
	<-created
	return nil
}
