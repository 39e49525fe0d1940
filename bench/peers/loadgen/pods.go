package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

const (
	podPrefix  = "/registry/pods/"
	podsPerTxn = 50
	// How long the watchers may take to catch up after the last call.
	watchPatience = 10 * time.Second
)

// Call is the record of one put or get. Its times are in seconds since the epoch.
type Call struct {
	// The number of the only member that the client knows, or the number of members if it knows all.
	Client  int     `json:"client"`
	Kind    string  `json:"kind"`
	Due     float64 `json:"due"`
	Seconds float64 `json:"seconds"`
	Error   string  `json:"error,omitempty"`
	// Of an acknowledged put.
	revision int64
	answered time.Time
}

func podKey(number int) string {
	return fmt.Sprintf("%snamespace-%03d/pod-%08d", podPrefix, number%500, number)
}

// fillPods writes Keys pods, and shows its progress on standard error.
func (r *Run) fillPods() error {
	var group sync.WaitGroup
	var next atomic.Int64
	failures := make([]error, len(r.clients))
	for number, client := range r.clients {
		group.Go(func() {
			for failures[number] == nil {
				first := int(next.Add(podsPerTxn)) - podsPerTxn
				if first >= r.spec.Keys {
					return
				}
				if first > 0 && first%25_000 == 0 {
					fmt.Fprintf(os.Stderr, "  %d of %d values\n", first, r.spec.Keys)
				}
				failures[number] = r.putPods(client, first)
			}
		})
	}
	group.Wait()
	return errors.Join(failures...)
}

func (r *Run) putPods(client *clientv3.Client, first int) (err error) {
	var puts []clientv3.Op
	for key := first; key < min(first+podsPerTxn, r.spec.Keys); key++ {
		puts = append(puts, clientv3.OpPut(podKey(key), r.spec.Values[key%len(r.spec.Values)]))
	}
	for range 10 {
		ctx, cancel := context.WithTimeout(context.Background(), r.spec.timeout())
		_, err = client.Txn(ctx).Then(puts...).Commit()
		cancel()
		if err == nil {
			break
		}
		time.Sleep(time.Second)
	}
	return err
}

// pods writes a line when it begins, puts and gets pods until standard input ends, and writes a line with all calls.
// Each member has a client that knows only it and watches all pods. One more client knows all members.
func (r *Run) pods() error {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var clients []*clientv3.Client
	var watchers []*podWatcher
	for number := range len(r.spec.Endpoints) + 1 {
		endpoints, knowsOne := r.spec.Endpoints, number < len(r.spec.Endpoints)
		if knowsOne {
			endpoints = endpoints[number : number+1]
		}
		client, revision, err := r.servedClient(endpoints)
		if err != nil {
			return err
		}
		clients = append(clients, client)
		if knowsOne {
			watchers = append(watchers, watchPods(ctx, client, revision+1))
		}
	}
	fmt.Println("ready")
	calls := r.independentCalls(clients)
	r.checkWatchers(watchers, calls)
	return json.NewEncoder(os.Stdout).Encode(calls)
}

func (r *Run) servedClient(endpoints []string) (*clientv3.Client, int64, error) {
	client, err := newClient(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()})
	if err != nil {
		return nil, 0, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	answer, err := client.Get(ctx, podPrefix)
	if err != nil {
		return nil, 0, err
	}
	return client, answer.Header.Revision, nil
}

func (r *Run) independentCalls(clients []*clientv3.Client) []*Call {
	var hasEnded atomic.Bool
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		hasEnded.Store(true)
	}()
	var group sync.WaitGroup
	calls := []*Call{}
	rng := rand.New(rand.NewPCG(uint64(r.spec.Seed), 0))
	for due := time.Now(); !hasEnded.Load(); due = due.Add(seconds(rng.ExpFloat64() / r.spec.Rate)) {
		time.Sleep(time.Until(due))
		sent := due.Add(min(time.Since(due), timerResolution))
		call := &Call{Client: rng.IntN(len(clients)), Kind: "get", Due: float64(sent.UnixMicro()) / 1e6}
		key := podKey(rng.IntN(r.spec.Keys))
		operation := clientv3.OpGet(key)
		if rng.Float64() >= r.spec.ReadShare {
			call.Kind, operation = "put", clientv3.OpPut(key, r.spec.Values[rng.IntN(len(r.spec.Values))])
		}
		calls = append(calls, call)
		group.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), r.spec.timeout())
			defer cancel()
			answer, err := clients[call.Client].Do(ctx, operation)
			call.answered, call.Seconds = time.Now(), time.Since(sent).Seconds()
			if err != nil {
				call.Error = shortened(err)
			} else if put := answer.Put(); put != nil {
				call.revision = put.Header.Revision
			}
		})
	}
	group.Wait()
	return calls
}

// podWatcher notes when the event of each revision arrived.
type podWatcher struct{ arrivals sync.Map }

func watchPods(ctx context.Context, client *clientv3.Client, from int64) *podWatcher {
	watcher := &podWatcher{}
	responses := client.Watch(ctx, podPrefix, clientv3.WithPrefix(), clientv3.WithRev(from))
	go func() {
		for response := range responses {
			for _, event := range response.Events {
				watcher.arrivals.Store(event.Kv.ModRevision, time.Now())
			}
		}
	}()
	return watcher
}

// checkWatchers reports the longest time from the answer to a put to its event, and the events that did not arrive.
func (r *Run) checkWatchers(watchers []*podWatcher, calls []*Call) {
	deadline, longest, missing := time.Now().Add(watchPatience), time.Duration(0), 0
	for _, watcher := range watchers {
		for _, call := range calls {
			if call.revision == 0 {
				continue
			}
			arrival, found := watcher.arrivals.Load(call.revision)
			for !found && time.Now().Before(deadline) {
				time.Sleep(10 * time.Millisecond)
				arrival, found = watcher.arrivals.Load(call.revision)
			}
			if !found {
				arrival = deadline
				missing++
			}
			longest = max(longest, arrival.(time.Time).Sub(call.answered))
		}
	}
	r.figure("watch_delay_seconds", longest.Seconds())
	r.figure("events_missing", float64(missing))
}
