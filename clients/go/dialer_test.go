package zetcd

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// attempts lets the dialer's next attempts fail, and returns their addresses. A "." marks a pause.
func attempts(d *dialer, count int) string {
	var found []string
	for range count {
		address, pause := d.next(time.Time{})
		if pause > 0 {
			found = append(found, ".")
		}
		found = append(found, address)
		d.failed(address, errors.New(address), true)
	}
	return strings.ReplaceAll(strings.Join(found, " "), ":1", "")
}

func TestEachRoundTriesThePreferredMembersAndOneSpare(t *testing.T) {
	d := newDialer(Config{Endpoints: addresses("a b"), FollowMembers: new(true)})
	if got := attempts(&d, 5); got != "a b . a b . a" {
		t.Errorf("without a list: %s", got)
	}
	d.left = "a:1"
	d.served()
	d.learn("a:1", voters("c d"), time.Time{})
	if got := attempts(&d, 9); got != "b a c . b a d . b a c" {
		t.Errorf("with a list: %s", got)
	}
	if d.lastErr.Error() != "a:1" {
		t.Errorf("a call's error names %v", d.lastErr)
	}
}

func TestAMemberThatAskedForTimeComesLast(t *testing.T) {
	now := time.Now()
	d := newDialer(Config{Endpoints: addresses("a b"), FollowMembers: new(true)})
	d.pauses["a:1"] = now.Add(time.Hour)
	if address, pause := d.next(now); address != "b:1" || pause != 0 {
		t.Errorf("%s after %v", address, pause)
	}
	d.pauses["b:1"] = now.Add(time.Minute)
	if address, pause := d.next(now); address != "b:1" || pause != time.Minute {
		t.Errorf("%s after %v", address, pause)
	}
	d.pauses["gone:1"] = now
	d.learn("a:1", voters("c"), now)
	if address, pause := d.next(now); address != "c:1" || pause != 0 || len(d.pauses) != 2 {
		t.Errorf("%s after %v, with the pauses %v", address, pause, d.pauses)
	}
}

func TestRefusalsAreFinalOnceTheSpareHasFailedToo(t *testing.T) {
	d := newDialer(Config{Endpoints: addresses("a b"), FollowMembers: new(true)})
	d.learn("a:1", voters("c"), time.Time{})
	for _, each := range addresses("a c b") {
		if err := d.finalRefusal(each, ErrUnsupportedVersion); err != nil {
			t.Errorf("calls fail after %s with %v", each, err)
		}
	}
	if err := d.finalRefusal("c:1", errors.New("gone")); !errors.Is(err, ErrUnsupportedVersion) {
		t.Errorf("calls fail with %v", err)
	}
}

func TestAfterSleepTheSessionIsDoubted(t *testing.T) {
	now := time.Now()
	p := newPulse(&welcome{PingIntervalMS: 2000, DeadAfterMS: 6000}, now)
	if p.turn(now.Add(time.Second)) || p.doubt != 0 {
		t.Error("a second is no sleep")
	}
	if !p.turn(now.Add(7*time.Second)) || p.doubt == 0 {
		t.Error("six seconds went unnoticed")
	}
	if p.answered(p.pings); p.doubt == 0 {
		t.Error("an old PONG ended the doubt")
	}
	if p.answered(p.ping().requestID); p.doubt != 0 {
		t.Error("the PONG did not end the doubt")
	}
}
