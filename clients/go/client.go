package zetcd

import (
	"cmp"
	"context"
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

// DefaultEndpoint is the default address on which a member listens for native protocol clients.
const DefaultEndpoint = "tcp://127.0.0.1:2382"

const (
	defaultPort             = "2382"
	defaultTimeout          = 5 * time.Second
	defaultConnectTimeout   = 2 * time.Second
	defaultResponseBytesMax = 1 << 30
)

// Security is a mechanism for encrypting connections. Package zetcd/curve provides an implementation.
type Security = zmtp.Mechanism

// Config configures a client. The zero value connects to [DefaultEndpoint].
type Config struct {
	// Endpoints lists the members' native URLs, as tcp://host:port or host:port. They are tried in round-robin order,
	// starting with the first. If nil, it defaults to [DefaultEndpoint]. An empty list is refused.
	Endpoints []string
	// FollowMembers makes the client learn the members' URLs, and turn to them when none of Endpoints serves. If nil, a
	// client follows if it has several endpoints, and the members advertise one of them that is not loopback.
	FollowMembers *bool
	// Timeout limits the total duration of a call, including retries, if its context has no deadline. If zero, it
	// defaults to 5 seconds.
	Timeout time.Duration
	// ConnectTimeout is how long to wait for a member to accept a session before trying the next member. If zero, it
	// defaults to 2 seconds.
	ConnectTimeout time.Duration
	// Username and Password are the login credentials. The client logs in again whenever the member requires it.
	Username, Password string
	// Security is the mechanism used to encrypt connections. If nil, connections are not encrypted.
	Security Security
	// Name identifies this client in the members' logs.
	Name string
	// ResponseBytesMax limits the memory used by a single response or by the events of a single revision. If zero, it
	// defaults to 1 GiB.
	ResponseBytesMax int
	// Logger receives background events about sessions, fences, leases and recipes. It must not call the client.
	// If nil, only the warning that a recipe makes no progress is logged, to [slog.Default].
	Logger *slog.Logger
}

// Client is a zetcd client. It communicates with one member at a time, and fails over if that member becomes
// unavailable.
//
// A Client connects on first use and is safe for concurrent use by multiple goroutines.
type Client struct {
	config         Config
	asksForMembers bool
	// warnings receives what the program should hear of even without a Config.Logger.
	warnings *slog.Logger
	// current mirrors session, so that senders can read it without holding mu.
	current atomic.Pointer[session]
	// This context is canceled by Close.
	life    context.Context
	end     context.CancelFunc
	workers sync.WaitGroup

	// mu guards the fields below, as well as the state of all sessions and watches.
	mu      sync.Mutex
	session *session // nil = there is none that serves
	dialer  dialer
	fences  fences
	watches map[*Watch]struct{}
	leases  map[int64]*Lease // that are kept alive
	token   string
	lastID  uint64 // of requests and streams, in all sessions
	closed  bool
	// blockedNames holds the locks and elections that the client has warned about.
	blockedNames map[string]bool
}

// New creates a client. It returns an error only if the configuration is invalid.
func New(config Config) (*Client, error) {
	endpoints, err := parseEndpoints(config.Endpoints)
	if err != nil {
		return nil, err
	}
	config.Endpoints = endpoints
	setDefault(&config.Timeout, defaultTimeout)
	setDefault(&config.ConnectTimeout, defaultConnectTimeout)
	if err := cmp.Or(
		checkDuration("Config.Timeout", config.Timeout, time.Millisecond),
		checkDuration("Config.ConnectTimeout", config.ConnectTimeout, time.Millisecond),
	); err != nil {
		return nil, err
	}
	if config.Password != "" && config.Username == "" {
		return nil, invalid("Config.Password needs Config.Username")
	}
	setDefault(&config.ResponseBytesMax, defaultResponseBytesMax)
	setDefault(&config.Name, "zetcd-go")
	warnings := cmp.Or(config.Logger, slog.Default())
	setDefault(&config.Logger, slog.New(slog.DiscardHandler))
	c := &Client{
		config: config, warnings: warnings, dialer: newDialer(config),
		asksForMembers: *cmp.Or(config.FollowMembers, new(len(endpoints) > 1)),
		watches:        map[*Watch]struct{}{}, leases: map[int64]*Lease{}, blockedNames: map[string]bool{},
	}
	c.life, c.end = context.WithCancel(context.Background())
	return c, nil
}

// checkDuration refuses a duration that can only be a number without its unit, which Go counts in nanoseconds.
func checkDuration(name string, d, least time.Duration) error {
	if d < least {
		return invalid("%s is %v, but must be at least %v; write its unit, as in 60*time.Second", name, d, least)
	}
	return nil
}

func setDefault[T comparable](v *T, value T) {
	var zero T
	if *v == zero {
		*v = value
	}
}

// parseEndpoints converts the endpoints to host:port form and removes duplicates.
func parseEndpoints(endpoints []string) ([]string, error) {
	if endpoints == nil {
		endpoints = []string{DefaultEndpoint}
	} else if len(endpoints) == 0 {
		return nil, invalid("Config.Endpoints is empty; list at least one tcp://host:port")
	}
	var found []string
	for _, each := range endpoints {
		scheme, address, hasScheme := strings.Cut(each, "://")
		if !hasScheme {
			scheme, address = "tcp", each
		}
		if _, _, err := net.SplitHostPort(address); err != nil { // The port is missing, or something else is wrong.
			address += ":" + defaultPort
		}
		if scheme != "tcp" || !isHostPort(address) {
			return nil, invalid("endpoint %q is not tcp://host:port", each)
		}
		if !slices.Contains(found, address) {
			found = append(found, address)
		}
	}
	return found, nil
}

func isHostPort(address string) bool {
	host, port, err := net.SplitHostPort(address)
	number, portErr := strconv.ParseUint(port, 10, 16)
	return err == nil && portErr == nil && host != "" && number != 0
}

// Close closes the session and cancels all calls and watches. Writes that have not been fenced yet may still be
// applied.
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

// spawn runs work in a new goroutine, unless the client is closed. It reports whether it did. Close waits for
// the goroutine to finish.
func (c *Client) spawn(work func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		c.workers.Go(work)
	}
	return !c.closed
}

// signal wakes the goroutine that waits on a channel of capacity 1, now or when it next waits.
func signal(news chan<- struct{}) {
	select {
	case news <- struct{}{}:
	default:
	}
}

// limited applies the client's timeout to ctx, unless ctx already has a deadline.
func (c *Client) limited(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, c.config.Timeout)
}

// Do sends an arbitrary protocol request and returns the response. For example:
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

// A Request is a request message whose response has type R.
type Request[R Message] interface {
	question
	response() R
}

// question is the interface common to all requests, regardless of their response type.
type question interface {
	Message
	isRepeatable() bool
}
