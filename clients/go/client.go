package zetcd

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"zetcd/internal/zmtp"
)

// DefaultEndpoint is where a member listens for this protocol if nothing else is configured.
const DefaultEndpoint = "tcp://127.0.0.1:2382"

const (
	defaultPort             = "2382"
	defaultTimeout          = 5 * time.Second
	defaultConnectTimeout   = 2 * time.Second
	defaultResponseBytesMax = 1 << 30
)

// Security encrypts connections. Package zetcd/curve has one.
type Security = zmtp.Mechanism

// Config says how a client behaves. Its zero value is a client of [DefaultEndpoint].
type Config struct {
	// Endpoints are the native URLs of members, tcp://host:port or host:port. They are tried in this
	// order, round and round.
	Endpoints []string
	// Timeout is how long a call may take whose context has no deadline, all attempts together. 0 = 5 s.
	Timeout time.Duration
	// ConnectTimeout is how long one member has to accept a session before the next one is tried. 0 = 2 s.
	ConnectTimeout time.Duration
	// Username and Password log in; the client does so again whenever the member asks for it.
	Username, Password string
	// Security encrypts the connections; nil = unencrypted.
	Security Security
	// Name is what the client calls itself in the members' logs.
	Name string
	// ResponseBytesMax limits what one answer, or the events of one revision, may cost in memory. 0 = 1 GiB.
	ResponseBytesMax int
	// Logger gets what happens in the background: sessions, fences, lost leases. It must not call the client.
	// nil = nothing is logged.
	Logger *slog.Logger
}

// Client talks to one member at a time, and goes on with another one when that is gone.
//
// It connects when it is used. Its methods may be called from many goroutines at once.
type Client struct {
	config Config
	// current is session, for those who only want to send.
	current atomic.Pointer[session]
	// life ends with Close.
	life    context.Context
	end     context.CancelFunc
	workers sync.WaitGroup

	// mu guards everything below, and the sessions and watches.
	mu      sync.Mutex
	session *session // nil = there is none that serves
	dialer  dialer
	fences  fences
	watches map[*Watch]struct{}
	leases  map[int64]*Lease // that are kept alive
	token   string
	lastID  uint64 // of requests and streams, in all sessions
	closed  bool
}

// New returns a client. It fails only if the configuration can never work.
func New(config Config) (*Client, error) {
	endpoints, err := parseEndpoints(config.Endpoints)
	if err != nil {
		return nil, err
	}
	config.Endpoints = endpoints
	setDefault(&config.Timeout, defaultTimeout)
	setDefault(&config.ConnectTimeout, defaultConnectTimeout)
	setDefault(&config.ResponseBytesMax, defaultResponseBytesMax)
	setDefault(&config.Name, "zetcd-go")
	setDefault(&config.Logger, slog.New(slog.DiscardHandler))
	c := &Client{
		config: config, dialer: newDialer(len(endpoints)), watches: map[*Watch]struct{}{}, leases: map[int64]*Lease{},
	}
	c.life, c.end = context.WithCancel(context.Background())
	return c, nil
}

func setDefault[T comparable](v *T, value T) {
	var zero T
	if *v == zero {
		*v = value
	}
}

// parseEndpoints returns host:port of each endpoint, each once.
func parseEndpoints(endpoints []string) ([]string, error) {
	if len(endpoints) == 0 {
		endpoints = []string{DefaultEndpoint}
	}
	var found []string
	for _, each := range endpoints {
		scheme, address, hasScheme := strings.Cut(each, "://")
		if !hasScheme {
			scheme, address = "tcp", each
		}
		host, port, err := net.SplitHostPort(address)
		if err != nil { // The port is missing, or something else is wrong.
			host, port, err = net.SplitHostPort(address + ":" + defaultPort)
		}
		number, portErr := strconv.ParseUint(port, 10, 16)
		if err != nil || portErr != nil || scheme != "tcp" || host == "" || number == 0 {
			return nil, failure(fmt.Errorf("zetcd: endpoint %q is not tcp://host:port", each), codeInvalidArgument, RetryNever)
		}
		if address = net.JoinHostPort(host, port); !slices.Contains(found, address) {
			found = append(found, address)
		}
	}
	return found, nil
}

// Close ends the session, all calls and all watches. Writes that are not fenced by then may still happen.
func (c *Client) Close() error {
	c.mu.Lock()
	if !c.closed {
		c.closed = true
		closed := failure(ErrClosed, codeUnavailable, RetrySafe)
		c.failWaiting(closed)
		if s := c.session; s != nil {
			s.appendFrame(frameHeader{kind: frameGoaway}, nil)
			s.finish(closed, true)
			c.session = nil
			c.current.Store(nil)
		}
	}
	c.mu.Unlock()
	c.end()
	c.workers.Wait()
	return nil
}

// spawn runs work in the background, unless the client is closed. Close waits for it.
func (c *Client) spawn(work func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		c.workers.Go(work)
	}
}

// limited returns ctx with the client's timeout, unless it has a deadline.
func (c *Client) limited(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, c.config.Timeout)
}

// Do sends any request of the protocol, and returns its response:
//
//	status, err := zetcd.Do(ctx, client, &zetcd.StatusRequest{})
func Do[R Message](ctx context.Context, c *Client, request Request[R]) (R, error) {
	response := request.response()
	if err := c.call(ctx, request, response); err != nil {
		var none R
		return none, err
	}
	return response, nil
}

// A Request is a message that a member answers with an R.
type Request[R Message] interface {
	question
	response() R
}

// question is a request whose response does not matter.
type question interface {
	Message
	isRepeatable() bool
}
