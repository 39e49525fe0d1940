// Command driver is one clientv3 or JSON client of the comparison. ../clients.py describes its input and output.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"log"
	"os"
	"strings"
	"time"
)

const setupTimeout = 2 * time.Minute

type spec struct {
	Name, Protocol     string
	Endpoints          []string
	Calls, TTL, Size   int
	Interval, Deadline float64
}

type client interface {
	put(ctx context.Context, key, value string) error
	get(ctx context.Context, key string) error
	// lease attaches the key to a new lease, which it renews in the background.
	lease(ctx context.Context, key string, ttl int) error
	// watch returns once the watch exists, and reads it in the background.
	watch(key string) error
}

func main() {
	var s spec
	must(json.Unmarshal([]byte(os.Args[1]), &s))
	var c, holder, watcher client
	if s.Protocol == "JSON" {
		// Patroni calls rarely. If these shared an endpoint, a timeout of one of the frequent calls would move all three.
		c, holder, watcher = newJSONClient(s), newJSONClient(s), newJSONClient(s)
	} else {
		c = newGRPCClient(s)
		holder, watcher = c, c
	}
	ctx, cancel := context.WithTimeout(context.Background(), setupTimeout)
	defer cancel()
	must(watcher.watch("quiet"))
	must(holder.lease(ctx, "lease/"+s.Name, s.TTL))
	report("ready", 0, nil)
	if bufio.NewScanner(os.Stdin).Scan() {
		for number := range s.Calls {
			time.AfterFunc(seconds(s.Interval*float64(number)), func() { call(c, s, number) })
		}
		io.Copy(io.Discard, os.Stdin)
	}
}

func call(c client, s spec, number int) {
	began := time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), seconds(s.Deadline))
	defer cancel()
	if number%2 == 0 {
		err := c.put(ctx, s.Name, strings.Repeat("x", s.Size))
		report("put", time.Since(began), err)
	} else {
		err := c.get(ctx, s.Name)
		report("get", time.Since(began), err)
	}
}

func report(kind string, took time.Duration, err error) {
	line := map[string]any{"at": time.Now().UTC(), "kind": kind, "seconds": took.Seconds()}
	if err != nil {
		line["error"] = err.Error()
	}
	must(json.NewEncoder(os.Stdout).Encode(line))
}

func seconds(count float64) time.Duration {
	return time.Duration(count * float64(time.Second))
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
