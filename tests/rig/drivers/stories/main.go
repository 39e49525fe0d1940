// Stories runs one story under load with clientv3, beside a bystander, and prints the outcome as JSON.
//
//	stories NAME SIZE ENDPOINT...
//
// A story is a function that a file of this directory adds to `stories`.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"strconv"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
)

// patience ends a story that hangs. It is no measure of speed.
const patience = 10 * time.Minute

var stories = map[string]func(*run){}

// run is what a story gets: where the store is, how large the story is, and where its errors go.
type run struct {
	ctx       context.Context
	endpoints []string
	size      int

	mutex  sync.Mutex
	errors map[string]int
}

// outcome is the last line of the output.
type outcome struct {
	Errors    map[string]int `json:"errors"`
	Seconds   float64        `json:"seconds"`
	PutMedian float64        `json:"put_median"`
	PutMax    float64        `json:"put_max"`
}

// client returns a new client with connections of its own, which knows all endpoints.
func (r *run) client() *clientv3.Client {
	// Go's own dialer sends a keep-alive probe after 15 s, which reveals a reset that was lost on a full link.
	dialer := grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	})
	client, err := clientv3.New(clientv3.Config{
		Endpoints: r.endpoints, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{dialer}})
	if err != nil {
		panic(err)
	}
	return client
}

// ok counts an error under the name of what was tried, and says whether there was none.
func (r *run) ok(what string, err error) bool {
	if err != nil {
		r.mutex.Lock()
		defer r.mutex.Unlock()
		r.errors[what+": "+err.Error()]++
	}
	return err == nil
}

// expect counts an error unless got is wanted.
func (r *run) expect(what string, got, wanted int) {
	if got != wanted {
		r.ok(what, fmt.Errorf("%d instead of %d", got, wanted))
	}
}

// together calls do for 0 to count-1, all at once, and waits for them.
func together(count int, do func(number int)) {
	var group sync.WaitGroup
	for number := range count {
		group.Go(func() { do(number) })
	}
	group.Wait()
}

// ask has the test do something to the members, and waits until it is done.
func ask(what string) {
	fmt.Println(what)
	if _, err := bufio.NewReader(os.Stdin).ReadString('\n'); err != nil {
		panic(err)
	}
}

func main() {
	if len(os.Args) < 4 || stories[os.Args[1]] == nil {
		fmt.Fprintln(os.Stderr, "usage: stories NAME SIZE ENDPOINT...")
		os.Exit(2)
	}
	size, err := strconv.Atoi(os.Args[2])
	if err != nil {
		panic(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	r := &run{ctx: ctx, endpoints: os.Args[3:], size: size, errors: map[string]int{}}

	finish := startBystander(r)
	began := time.Now()
	stories[os.Args[1]](r)
	seconds := time.Since(began).Seconds()
	waits := finish()

	result := outcome{r.errors, seconds, waits[len(waits)/2], waits[len(waits)-1]}
	if err := json.NewEncoder(os.Stdout).Encode(result); err != nil {
		panic(err)
	}
}
