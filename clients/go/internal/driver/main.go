// Command driver connects this client to the test dialogues in protocol/conformance. See the README there for
// details.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"sync"
	"time"

	"zetcd"
	"zetcd/curve"
)

// command is one line of input. It has fields for the arguments of every command type.
type command struct {
	ID            int      `json:"id"`
	Do            string   `json:"do"`
	Endpoints     []string `json:"endpoints"`
	Follow        *bool    `json:"follow"`
	TimeoutMS     int      `json:"timeout_ms"`
	Key           string   `json:"key"`
	Value         string   `json:"value"`
	StartRevision string   `json:"start_revision"`
	Count         int      `json:"count"`
	User          string   `json:"user"`
	Password      string   `json:"password"`
	NeedLeader    bool     `json:"need_leader"`
	ServerKeys    string   `json:"server_keys_file"`
	KeyFile       string   `json:"key_file"`
	Handle        string   `json:"handle"`
	TTL           int      `json:"ttl"`
	WaitMS        int      `json:"wait_ms"`
}

// object is a JSON object.
type object = map[string]any

// client holds the client state for the dialogue that is currently running.
type client struct {
	*zetcd.Client
	context.Context
	end   context.CancelFunc
	watch *zetcd.Watch
	locks locks
}

func main() {
	var current *client
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		var c command
		if err := json.Unmarshal(lines.Bytes(), &c); err != nil {
			fmt.Fprintln(os.Stderr, "driver:", err)
			os.Exit(1)
		}
		switch c.Do {
		case "open", "close":
			if current != nil {
				current.end()
				_ = current.Close()
				current = nil
			}
			if c.Do == "open" {
				opened, err := open(c)
				if err != nil {
					write(c.ID, nil, err)
					continue
				}
				current = opened
			}
			write(c.ID, object{}, nil)
		default:
			go current.answer(c)
		}
	}
}

func open(c command) (*client, error) {
	config := zetcd.Config{
		Endpoints: c.Endpoints, Timeout: time.Duration(c.TimeoutMS) * time.Millisecond, Name: "conformance",
		Username: c.User, Password: c.Password, FollowMembers: c.Follow,
	}
	if c.ServerKeys != "" {
		keys, err := curve.Load(c.ServerKeys, c.KeyFile)
		if err != nil {
			return nil, err
		}
		config.Security = keys
	}
	opened, err := zetcd.New(config)
	ctx, end := context.WithCancel(context.Background())
	return &client{Client: opened, Context: ctx, end: end}, err
}

func (c *client) answer(do command) {
	result, err := c.do(do)
	if c.Err() == nil { // Commands of an earlier client need no answer.
		write(do.ID, result, err)
	}
}

func (c *client) do(do command) (object, error) {
	switch do.Do {
	case "put":
		response, err := c.Put(c, do.Key, do.Value)
		if err != nil {
			return nil, err
		}
		return object{"revision": text(response.Header.Revision)}, nil
	case "authenticate":
		_, err := zetcd.Do(c, c.Client, &zetcd.AuthenticateRequest{Name: do.User, Password: do.Password})
		return object{}, err
	case "get":
		return c.get(do.Key)
	case "watch":
		start, _ := strconv.ParseInt(do.StartRevision, 10, 64)
		options := []zetcd.WatchOption{zetcd.WithRevision(start)}
		if do.NeedLeader {
			options = append(options, zetcd.WithRequireLeader())
		}
		watch, err := c.Watch(c, do.Key, options...)
		c.watch = watch
		return object{}, err
	case "lock", "try_lock":
		return c.lock(do)
	case "unlock":
		return object{}, c.unlock(do)
	case "is_held":
		lock := c.locks.named(do)
		return object{"held": lock != nil && lock.IsHeld()}, nil
	case "end_lease":
		return object{}, c.endLease()
	case "has_fence":
		return object{"fence": c.HasFence()}, nil
	case "events":
		return c.events(do.Count)
	}
	return nil, fmt.Errorf("unknown command %q", do.Do)
}

func (c *client) get(key string) (object, error) {
	response, err := c.Get(c, key)
	if err != nil {
		return nil, err
	}
	kvs := []object{}
	for _, kv := range response.KVs {
		kvs = append(kvs, object{"key": string(kv.Key), "value": string(kv.Value)})
	}
	return object{"revision": text(response.Header.Revision), "kvs": kvs}, nil
}

func (c *client) events(count int) (object, error) {
	events := []object{}
	for event, err := range c.watch.Events(c) {
		if err != nil {
			return nil, err
		}
		kind := map[zetcd.EventType]string{zetcd.EventTypePut: "PUT", zetcd.EventTypeDelete: "DELETE"}[event.Type]
		events = append(events, object{
			"type": kind, "key": string(event.KV.Key), "revision": text(event.KV.ModRevision),
		})
		if len(events) >= count {
			break
		}
	}
	return object{"events": events}, nil
}

func text(revision int64) string { return strconv.FormatInt(revision, 10) }

var output sync.Mutex

func write(id int, result object, err error) {
	answer := object{"id": id, "ok": result}
	if err != nil {
		outcome := "none"
		if zetcd.MayHaveHappened(err) {
			outcome = "unknown"
		}
		answer = object{"id": id, "error": object{"outcome": outcome, "text": err.Error()}}
	}
	line, _ := json.Marshal(answer)
	output.Lock()
	defer output.Unlock()
	fmt.Println(string(line))
}
