// Command application is a program of tests/applications. It prints one JSON record for each thing that it does.
//
//	application hold ENDPOINT LOCK WHO TTL   works whenever it holds the lock; SIGTERM sends it to the back of the queue
//	application job WHO                      works until it is ended, under `zetcdctl lock`
//	application mirror ENDPOINT PREFIX       creates keys without a lease, and keeps a cache of them with a watch
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"
)

const (
	tick     = 100 * time.Millisecond
	pause    = time.Second
	deadline = 5 * time.Second
)

type fields map[string]any

func main() {
	switch arguments := os.Args[2:]; os.Args[1] {
	case "hold":
		client, ttl := connect(arguments[0]), must(strconv.Atoi(arguments[3]))
		asked := make(chan os.Signal, 1)
		signal.Notify(asked, unix.SIGTERM)
		repeat(func() error { return hold(client, arguments[1], arguments[2], ttl, asked) })
	case "job":
		work(arguments[0], must(strconv.ParseInt(os.Getenv("ETCD_LOCK_REV"), 10, 64)), nil, nil)
	case "mirror":
		client, number := connect(arguments[0]), 0
		go repeat(func() error { return watch(client, arguments[1]) })
		repeat(func() error {
			number++
			return create(client, arguments[1], fmt.Sprint("n", number))
		})
	}
}

func must[Value any](value Value, err error) Value {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func connect(endpoint string) *clientv3.Client {
	return must(clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, Logger: zap.NewNop()}))
}

// now reads the clock of Python's time.monotonic.
func now() float64 {
	var moment unix.Timespec
	must(0, unix.ClockGettime(unix.CLOCK_MONOTONIC, &moment))
	return float64(moment.Nano()) / 1e9
}

func record(kind string, rest fields) {
	rest["kind"], rest["at"] = kind, now()
	fmt.Println(string(must(json.Marshal(rest))))
}

func repeat(attempt func() error) {
	for {
		if err := attempt(); err != nil {
			record("failed", fields{"error": err.Error()})
		}
		time.Sleep(pause)
	}
}

func hold(client *clientv3.Client, lock, who string, ttl int, asked <-chan os.Signal) error {
	session, err := concurrency.NewSession(client, concurrency.WithTTL(ttl))
	if err != nil {
		return err
	}
	defer session.Close()
	mutex := concurrency.NewMutex(session, lock)
	if err := mutex.Lock(session.Ctx()); err != nil {
		return err
	}
	work(who, mutex.Header().Revision, session.Done(), asked)
	return nil
}

func work(who string, token int64, lost <-chan struct{}, asked <-chan os.Signal) {
	for {
		record("worked", fields{"who": who, "tenure": token, "began": now(), "pid": os.Getpid()})
		select {
		case <-lost:
			return
		case <-asked:
			return
		case <-time.After(tick):
		}
	}
}

func create(client *clientv3.Client, prefix, name string) error {
	ctx, cancel := context.WithTimeout(context.Background(), deadline)
	defer cancel()
	began := now()
	response, err := client.Put(ctx, prefix+name, "")
	if err != nil {
		return err
	}
	header := response.Header
	record("wrote", fields{
		"name": name, "began": began, "revision": header.Revision, "cluster": header.ClusterId, "term": header.RaftTerm,
	})
	return nil
}

// watch lists the keys, and follows them until the store ends the watch. The client resumes it after an outage.
func watch(client *clientv3.Client, prefix string) error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	listed, err := client.Get(ctx, prefix, clientv3.WithPrefix())
	if err != nil {
		return err
	}
	names := []string{}
	for _, each := range listed.Kvs {
		names = append(names, strings.TrimPrefix(string(each.Key), prefix))
	}
	record("listed", fields{"names": names, "revision": listed.Header.Revision})
	for response := range client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(listed.Header.Revision+1)) {
		if err := response.Err(); err != nil {
			return err
		}
		for _, each := range response.Events {
			record("saw", fields{"names": []string{strings.TrimPrefix(string(each.Kv.Key), prefix)}, "revision": each.Kv.ModRevision})
		}
	}
	return nil
}
