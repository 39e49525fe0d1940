package zetcd

import (
	"bytes"
	"context"
	"errors"
)

// featureFence is that of clusters that can fence writes.
const featureFence = "fence"

// fences keeps the writes that a client has given up on from being executed later. Client.mu guards it.
//
// The rules are those of section 15.6 of the protocol.
type fences struct {
	// pending has the fences without an answer, one for each session.
	pending []FenceRequest
	// cleared is closed when none is pending any more; nil = there is none.
	cleared chan struct{}
	// isAvailable is what [Client.HasFence] returns.
	isAvailable bool
	// missed counts the times that abandoned writes could not be fenced.
	missed int
}

// HasFence says whether a write with an unknown outcome is fenced: it has happened before the client's next
// write or linearizable read, or it never will. That needs zetcd 0.3.0 on every member.
//
// It is false until the client has connected.
func (c *Client) HasFence() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.fences.isAvailable
}

// missedFences returns a number that rises whenever an abandoned write may still be executed.
func (c *Client) missedFences() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.fences.missed
}

// waitsForFence says whether a request could overtake an abandoned write, or miss it.
func waitsForFence(request question) bool {
	switch request := request.(type) {
	case *RangeRequest:
		return !request.Serializable
	case *FenceRequest, *LeaseKeepAliveRequest, *AuthenticateRequest, *StatusRequest, *HealthRequest:
		return false
	}
	return true
}

// abandon notes that a request of this session will get no certain answer. A write is fenced.
func (s *session) abandon(a *call) {
	c, f := s.client, &s.client.fences
	if a.isRepeatable {
		return
	}
	if len(s.limits.FenceSecret) == 0 || c.closed {
		f.missed++
		return
	}
	for i := range f.pending {
		if each := &f.pending[i]; bytes.Equal(each.FenceSecret, s.limits.FenceSecret) {
			each.LastID = max(each.LastID, a.id)
			return
		}
	}
	f.pending = append(f.pending, FenceRequest{FenceSecret: s.limits.FenceSecret, LastID: a.id})
	if f.cleared == nil {
		f.cleared = make(chan struct{})
		c.workers.Go(c.sendFences)
	}
}

// sendFences runs until no fence is pending.
func (c *Client) sendFences() {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := &c.fences
	for len(f.pending) > 0 && !c.closed {
		request := f.pending[0]
		c.mu.Unlock()
		err := c.sendFence(&request)
		c.mu.Lock()
		if f.isAvailable = err == nil; err != nil {
			f.missed++
			c.config.Logger.Warn("fence failed: abandoned writes may still happen", "error", err)
		} else if f.pending[0].LastID > request.LastID {
			continue
		} else {
			c.config.Logger.Info("session fenced", "request", request.LastID)
		}
		f.pending = f.pending[1:]
	}
	close(f.cleared)
	f.cleared = nil
}

// sendFence repeats a fence until a member has executed it or refuses it for good, or the client is closed.
func (c *Client) sendFence(request *FenceRequest) error {
	for attempt := 0; ; attempt++ {
		_, err := Do(c.life, c, request)
		isPassing := errors.Is(err, ErrNotConnected) || CanRetry(err) && !isAboutLogin(err)
		if !isPassing || c.life.Err() != nil {
			return err
		}
		sleep(c.life, backoff(retryPause, retryPauseMax, attempt))
	}
}

// awaitFences waits until no fence is pending.
func (c *Client) awaitFences(ctx context.Context) error {
	c.mu.Lock()
	cleared := c.fences.cleared
	c.mu.Unlock()
	if cleared == nil {
		return nil
	}
	select {
	case <-cleared:
		return nil
	case <-ctx.Done():
		return expired(ctx, RetrySafe, "it was not sent: an earlier write with an unknown outcome is not fenced yet")
	}
}
