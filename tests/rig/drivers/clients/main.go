// Command clients is one bystander, clientv3 client or JSON client. ../../clients.py describes its input and output.
package main

import (
	"context"
	"encoding/json"
	"io"
	"log"
	"net/http"
	"os"
	"sync"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
)

const (
	interval       = time.Second
	scrapeInterval = 5 * time.Second
	deadline       = 10 * time.Second
)

type spec struct {
	Listed, Authority, User, Password string
	Watched                           []string
	// These describe a client that writes. A bystander has no protocol.
	Name, Protocol     string
	TTL, Leases        int
	Replaces           bool
	NeedsLeader        bool `json:"needs_leader"`
	Interval, Deadline float64
}

type observation struct {
	Kind     string  `json:"kind"`
	Began    float64 `json:"began"`
	Ended    float64 `json:"ended"`
	Error    string  `json:"error,omitempty"`
	Surprise string  `json:"surprise,omitempty"`
	Revision int64   `json:"revision,omitempty"`
	Keys     int     `json:"keys,omitempty"`
}

var (
	inputClosed = make(chan struct{})
	calls       sync.WaitGroup
)

func main() {
	var s spec
	must(json.Unmarshal([]byte(os.Args[1]), &s))
	go func() {
		io.Copy(io.Discard, os.Stdin)
		close(inputClosed)
	}()
	if s.Protocol == "" {
		standBy(s, configure(s, os.Args[2:]))
	} else {
		write(s, os.Args[2:])
	}
	calls.Wait()
}

func standBy(s spec, config clientv3.Config) {
	client, err := clientv3.New(config)
	for ; err != nil; client, err = clientv3.New(config) {
		report(observation{Kind: "connect", Began: now()}, err)
		if !pause(interval) {
			return
		}
	}
	for _, prefix := range s.Watched {
		go keepWatching(client, prefix)
	}
	repeat("list", interval, list(client, s.Listed))
	// Like the kubelet, this client opens a connection for each request.
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: config.TLS, DisableKeepAlives: true}}
	for _, endpoint := range config.Endpoints {
		for _, path := range []string{"/readyz", "/livez", "/health"} {
			repeat(path, interval, fetch(web, endpoint+path))
		}
		repeat("/metrics", scrapeInterval, fetch(web, endpoint+"/metrics"))
	}
}

func configure(s spec, endpoints []string) clientv3.Config {
	config := clientv3.Config{
		Endpoints:   endpoints,
		Username:    s.User,
		Password:    s.Password,
		DialTimeout: deadline,
		DialOptions: []grpc.DialOption{grpc.WithNoProxy()},
		Logger:      zap.NewNop(),
	}
	if s.Authority != "" {
		var err error
		config.TLS, err = transport.TLSInfo{TrustedCAFile: s.Authority}.ClientConfig()
		must(err)
		config.TLS.NextProtos = nil
	}
	return config
}

// repeat starts a call in each period until the input closes, without waiting for earlier calls.
func repeat(kind string, period time.Duration, run call) {
	calls.Go(func() {
		for open := true; open; open = pause(period) {
			calls.Go(func() {
				ctx, cancel := context.WithTimeout(context.Background(), deadline)
				defer cancel()
				seen := observation{Kind: kind, Began: now()}
				err := run(ctx, &seen)
				report(seen, err)
			})
		}
	})
}

// pause waits for the period, and returns false as soon as the input closes.
func pause(period time.Duration) bool {
	select {
	case <-inputClosed:
		return false
	case <-time.After(period):
		return true
	}
}

func report(seen observation, err error) {
	seen.Ended = now()
	if err != nil {
		seen.Error = err.Error()
	}
	must(json.NewEncoder(os.Stdout).Encode(seen))
}

// now reads the same clock as Python's time.monotonic.
func now() float64 {
	var t unix.Timespec
	must(unix.ClockGettime(unix.CLOCK_MONOTONIC, &t))
	return time.Duration(t.Nano()).Seconds()
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
