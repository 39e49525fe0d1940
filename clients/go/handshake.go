package zetcd

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime/debug"

	"zetcd/internal/zmtp"
)

// reach connects to a member and returns its WELCOME.
func (c *Client) reach(address string, token string) (*zmtp.Conn, *welcome, error) {
	ctx, cancel := context.WithTimeout(c.life, c.config.ConnectTimeout)
	defer cancel()
	c.mu.Lock()
	isTrusted := c.dialer.trusts(address)
	c.mu.Unlock()
	peer, err := c.dial(ctx, address)
	// A spare gets one attempt in several rounds, so trying one key each time could outlast a lease.
	for errors.Is(err, zmtp.ErrOtherKeys) && !isTrusted {
		peer, err = c.dial(ctx, address)
	}
	if err != nil {
		return nil, nil, c.notWelcome(address, err)
	}
	stop := context.AfterFunc(ctx, func() { _ = peer.Close() })
	limits, err := c.introduce(peer, token, isTrusted)
	if !stop() && err != nil {
		err = fmt.Errorf("no answer within %v", c.config.ConnectTimeout)
	}
	if err != nil {
		_ = peer.Close()
		return nil, nil, c.notWelcome(address, err)
	}
	return peer, limits, nil
}

// open establishes a session with a member and logs in if necessary.
func (c *Client) open(address string, token string) (*session, error) {
	peer, limits, err := c.reach(address, token)
	if err != nil {
		return nil, err
	}
	s := c.newSession(address, peer, limits)
	c.mu.Lock()
	needsLogin := c.config.Username != "" && token == ""
	if needsLogin { // A waiting call may time out before the login does.
		c.dialer.explain(address, fmt.Errorf("%s is running, but has not answered the login, which needs a quorum", address))
	}
	c.mu.Unlock()
	if needsLogin {
		if err := s.logIn(c.life, 0); err != nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			s.finish(err, false)
			if !CanRetry(err) && !MayHaveHappened(err) {
				return nil, &loginError{err}
			}
			return nil, failure(ErrNotConnected, codeUnavailable, RetrySafe, address, err.Error())
		}
	}
	return s, nil
}

// dial connects to a member and performs the ZeroMQ handshake.
func (c *Client) dial(ctx context.Context, address string) (*zmtp.Conn, error) {
	if keys, ok := c.config.Security.(interface{ Reload() error }); ok {
		if err := keys.Reload(); err != nil {
			c.config.Logger.Warn("key file unreadable", "error", err)
		}
	}
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	peer, err := zmtp.Handshake(ctx, conn, "DEALER", c.config.Security, c.config.ResponseBytesMax)
	if err == nil {
		return peer, nil
	}
	_ = conn.Close()
	if ctx.Err() != nil {
		return nil, fmt.Errorf("no answer within %v", c.config.ConnectTimeout)
	}
	if errors.Is(err, zmtp.ErrNoGreeting) {
		if again, dialErr := dialer.DialContext(ctx, "tcp", address); dialErr == nil {
			defer again.Close()
			if refusal := zmtp.Probe(ctx, again, c.config.Security); refusal != nil {
				return nil, refusal
			}
		}
	}
	return nil, err
}

// notWelcome returns the error for a failed attempt to open a session at address. Errors sent by the member are
// passed through.
func (c *Client) notWelcome(address string, err error) error {
	if answer, ok := errors.AsType[*Error](err); ok {
		return answer.like(address, answer.retry)
	}
	found := failure(ErrNotConnected, codeUnavailable, RetrySafe, address, err.Error())
	if refusal, ok := errors.AsType[*zmtp.Refusal](err); ok {
		found.cause = errors.Join(ErrNotConnected, refusal)
		c.mu.Lock()
		defer c.mu.Unlock()
		// If the client has connected before, only an explicit rejection is final. Other failures may be temporary, such
		// as a key rotation or a proxy responding for a member that is down.
		if refusal.IsStated || !c.dialer.hasServed {
			found.retry = RetryNever
		}
	}
	return found
}

// introduce greets a member. One at an address that is not trusted gets the token only after it has passed the check.
func (c *Client) introduce(peer *zmtp.Conn, token string, isTrusted bool) (*welcome, error) {
	if !isTrusted {
		found, err := c.greet(peer, "")
		if err == nil {
			c.mu.Lock()
			err = c.dialer.check(found)
			c.mu.Unlock()
		}
		if err != nil || token == "" {
			return found, err
		}
	}
	return c.greet(peer, token)
}

// greet sends HELLO and returns the member's WELCOME.
func (c *Client) greet(peer *zmtp.Conn, token string) (*welcome, error) {
	hello := clientHello{
		Minors: []int64{0}, Features: []string{featureFence, featureRedirect},
		Client: c.config.Name + "/" + version(), Token: token,
	}
	head := frameHeader{kind: frameHello}.appendTo(nil)
	if err := peer.Write(zmtp.AppendMessage(nil, head, appendMessage(nil, &hello))); err != nil {
		return nil, err
	}
	for {
		frame, err := peer.Read()
		if err != nil {
			return nil, err
		}
		header, body, err := parseFrame(frame)
		if err != nil {
			return nil, err
		}
		switch header.kind {
		case frameWelcome:
			var found welcome
			return &found, decode(body, &found)
		case frameErr:
			refusal, err := fromWire(body)
			if err != nil {
				return nil, err
			}
			return nil, refusal
		case frameGoaway:
			return nil, errors.New("it stops")
		}
	}
}

// version returns this module's version, as recorded in the program's build information.
func version() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, each := range info.Deps {
			if each.Path == "zetcd" {
				if each.Replace != nil {
					each = each.Replace
				}
				return fmt.Sprintf("%.40s", each.Version)
			}
		}
	}
	return "devel"
}
