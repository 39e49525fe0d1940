package zetcd

import (
	"math"
	"time"
)

// pulse tracks whether both ends of a session are alive.
//
// A process that was paused (for example, because its machine was suspended) may not know that its session has been
// closed. It should not send writes on that session until the member has responded to a PING that was sent after the
// pause.
type pulse struct {
	interval  time.Duration // silence after which a side pings
	deadAfter time.Duration // silence after which it gives the session up
	lastTurn  time.Time     // when this process looked last
	awakeFrom time.Time     // silence before this moment was its own
	pings     uint64
	doubt     uint64 // the PING whose answer ends the doubt; 0 = there is none
}

func newPulse(limits *welcome, now time.Time) pulse {
	p := pulse{interval: milliseconds(limits.PingIntervalMS), deadAfter: milliseconds(limits.DeadAfterMS)}
	setDefault(&p.interval, 2*time.Second)
	setDefault(&p.deadAfter, 3*p.interval)
	p.lastTurn, p.awakeFrom = now, now
	return p
}

// milliseconds converts a millisecond count received from a member to a Duration, clamped to a range that is safe
// for timers.
func milliseconds(ms int64) time.Duration {
	return time.Duration(min(max(ms, 0), math.MaxInt32)) * time.Millisecond
}

// turn records that the process is running, and reports whether it has just resumed from a long pause.
func (p *pulse) turn(now time.Time) bool {
	// Check the wall clock too, because Go's monotonic clock stops while the machine is suspended.
	gap := max(now.Sub(p.lastTurn), now.Round(0).Sub(p.lastTurn.Round(0)))
	p.lastTurn = now
	if gap < p.deadAfter-p.interval/2 {
		return false
	}
	p.awakeFrom = now
	p.doubt = p.pings + 1
	return true
}

func (p *pulse) ping() frameHeader {
	p.pings++
	return frameHeader{kind: framePing, requestID: p.pings}
}

func (p *pulse) answered(ping uint64) {
	if ping == p.doubt {
		p.doubt = 0
	}
}

// watchSilence pings the member when the connection goes quiet, and disconnects if the member does not respond. It
// also keeps idle watches up to date.
func (s *session) watchSilence() {
	ticker := time.NewTicker(max(s.pulse.interval/2, time.Millisecond))
	defer ticker.Stop()
	idle := time.NewTicker(idleInterval)
	defer idle.Stop()
	for {
		select {
		case <-ticker.C:
			s.client.mu.Lock()
			s.checkPulse(time.Now())
			s.client.mu.Unlock()
		case <-idle.C:
			s.client.mu.Lock()
			for _, w := range s.streams {
				w.keepUp()
			}
			s.client.mu.Unlock()
		case <-s.done:
			return
		}
	}
}

func (s *session) checkPulse(now time.Time) {
	if s.err != nil {
		return
	}
	hasSlept := s.pulse.turn(now)
	heard := s.peer.Heard()
	if heard.Before(s.pulse.awakeFrom) {
		heard = s.pulse.awakeFrom
	}
	silence := now.Sub(heard)
	if silence >= s.pulse.deadAfter {
		s.leave(s.lost("silent for %.1f s", silence.Seconds()), true)
	} else if hasSlept || silence >= s.pulse.interval {
		s.appendFrame(s.pulse.ping(), nil)
	}
}

// isDoubtful reports whether the member may have dropped the session while this process was paused.
func (s *session) isDoubtful(now time.Time) bool {
	return s.pulse.turn(now) || s.pulse.doubt != 0
}
