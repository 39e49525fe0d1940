package zetcd

import (
	"bytes"
	"context"
	"errors"
)

// featureFence is the feature that a cluster advertises if it supports write fencing.
const featureFence = "fence"

// fences prevents a client's abandoned writes from being applied later. It is guarded by Client.mu.
//
// See "Fencing writes" in the protocol specification for the rules.
type fences struct {
	// pending holds the fence requests that have not been acknowledged yet, one per session.
	pending []FenceRequest
	// cleared is closed when the last pending fence completes. It is nil if no fence is pending.
	cleared chan struct{}
	// isAvailable is the value returned by [Client.HasFence].
	isAvailable bool
	// missed is the number of times that abandoned writes could not be fenced.
	missed int
}

// HasFence reports whether writes with an unknown outcome are fenced. A fenced write is applied either before the
// client's next write or linearizable read, or not at all.
//
// HasFence returns false until the client has connected.
func (c *Client) HasFence() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.fences.isAvailable
}

// missedFences returns a counter that increases whenever an abandoned write is left unfenced and may still be
// applied.
func (c *Client) missedFences() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.fences.missed
}

// waitsForFence reports whether a request must wait for pending fences, because it could otherwise overtake an
// abandoned write or fail to observe it.
func waitsForFence(request question) bool {
	switch request := request.(type) {
	case *RangeRequest:
		return !request.Serializable
	case *FenceRequest, *LeaseKeepAliveRequest, *AuthenticateRequest, *StatusRequest, *HealthRequest:
		return false
	}
	return true
}

// abandon records that a request in this session has an unknown outcome. If the request is a write, abandon fences
// it.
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

// sendFences sends the pending fence requests until none remain.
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

// sendFence retries a fence request until it succeeds, it is permanently rejected, or the client is closed.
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

// awaitFences blocks until all pending fences have completed.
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
