//go:build unix

// Command load generates the put and get workload that `python -m bench clients` measures.
//
// Like bench/peers/loadgen, the command reads a JSON spec from standard input and writes a report. All callers share
// one client. The program exits as soon as any call fails.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"zetcd"
)

type spec struct {
	Kind           string   `json:"kind"`
	Endpoints      []string `json:"endpoints"`
	Callers        int      `json:"clients"`
	Seconds        float64  `json:"seconds"`
	WarmupSeconds  float64  `json:"warmup_seconds"`
	TimeoutSeconds float64  `json:"timeout_seconds"`
	Seed           uint64   `json:"seed"`
	KeyBytes       int      `json:"key_bytes"`
	ValueBytes     int      `json:"value_bytes"`
	Keys           int      `json:"keys"`
}

func main() {
	var s spec
	check(json.NewDecoder(os.Stdin).Decode(&s))
	client, err := zetcd.New(zetcd.Config{Endpoints: s.Endpoints, Timeout: seconds(s.TimeoutSeconds)})
	check(err)
	var answers atomic.Int64
	for number := range s.Callers {
		go s.keepCalling(client, rand.New(rand.NewPCG(s.Seed, uint64(number))), &answers)
	}
	time.Sleep(seconds(s.WarmupSeconds))
	from, before, cpu := time.Now(), answers.Load(), cpuSeconds()
	time.Sleep(seconds(s.Seconds))
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"measured": answers.Load() - before, "seconds": time.Since(from).Seconds(), "cpu_seconds": cpuSeconds() - cpu,
	}))
}

// keepCalling issues calls in a loop, starting each one as soon as the previous one completes.
func (s *spec) keepCalling(client *zetcd.Client, rng *rand.Rand, answers *atomic.Int64) {
	value := make([]byte, s.ValueBytes)
	for at := range value {
		value[at] = byte('a' + rng.IntN(26))
	}
	for {
		check(s.call(client, fmt.Sprintf("bench/%0*d", s.KeyBytes-len("bench/"), rng.IntN(s.Keys)), value))
		answers.Add(1)
	}
}

func (s *spec) call(client *zetcd.Client, key string, value []byte) error {
	if s.Kind == "put" {
		_, err := client.Put(context.Background(), key, string(value))
		return err
	}
	found, err := client.Get(context.Background(), key)
	if err == nil && len(found.KVs) != 1 {
		return fmt.Errorf("%s is not there", key)
	}
	return err
}

func seconds(count float64) time.Duration { return time.Duration(count * float64(time.Second)) }

func cpuSeconds() float64 {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
