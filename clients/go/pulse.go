package zetcd

import (
	"math"
	"time"
)

// pulse tells whether both sides of a session live.
//
// A process that has slept (its machine was suspended, say) may not know that its session has ended. Until
// the member has answered a PING sent since, no change should be risked on that session.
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

// milliseconds returns a time that a member has named, cut to what a timer can use.
func milliseconds(ms int64) time.Duration {
	return time.Duration(min(max(ms, 0), math.MaxInt32)) * time.Millisecond
}

// turn notes that the process is awake. It returns true if it was not for too long.
func (p *pulse) turn(now time.Time) bool {
	// Go's own clock stands still while a machine is suspended, the wall clock does not.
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

// watchSilence pings a member that is silent, and leaves it when it stays so. It keeps idle watches up to date too.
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

// isDoubtful says whether the member may have given the session up while this process slept.
func (s *session) isDoubtful(now time.Time) bool {
	return s.pulse.turn(now) || s.pulse.doubt != 0
}
