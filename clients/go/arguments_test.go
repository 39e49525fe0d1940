package zetcd

import (
	"errors"
	"math"
	"slices"
	"strings"
	"testing"
	"time"
)

func wantInvalid(t *testing.T, err error, name string) {
	t.Helper()
	e, ok := errors.AsType[*Error](err)
	if !ok || e.Code != codeInvalidArgument || e.Retry() != RetryNever || !strings.Contains(e.Text, name) {
		t.Errorf("%s: got %v", name, err)
	}
}

func TestATTLIsHonouredOrRefused(t *testing.T) {
	c := startClient(t, Config{}, startGateway(t, func(p *peer, h frameHeader, m Message) {
		if grant, ok := m.(*LeaseGrantRequest); ok {
			p.send(frameRes, h.requestID, &LeaseGrantResponse{Header: testHeader, ID: 1, TTL: grant.TTL})
		}
	}))
	for _, ttl := range []time.Duration{60, 0, -time.Second, 30 * 86400, 10 * 365 * 86400, time.Second - 1} {
		_, err := c.Grant(t.Context(), ttl)
		wantInvalid(t, err, ttl.String())
		_, err = c.Lease(t.Context(), ttl)
		wantInvalid(t, err, ttl.String())
	}
	for ttl, seconds := range map[time.Duration]int64{
		time.Second: 1, time.Minute: 60, time.Minute + 1: 61, math.MaxInt64: 9223372037,
	} {
		if granted, err := c.Grant(t.Context(), ttl); err != nil || granted.TTL != seconds {
			t.Errorf("%v: got %+v, %v", ttl, granted, err)
		}
	}
}

func TestAConfigThatCannotBeMeantIsRefused(t *testing.T) {
	for name, config := range map[string]Config{
		"Config.Timeout":        {Timeout: 5},
		"Config.ConnectTimeout": {ConnectTimeout: 5000},
		"Config.Endpoints":      {Endpoints: []string{}},
		"Config.Password":       {Password: "secret"},
	} {
		_, err := New(config)
		wantInvalid(t, err, name)
	}
}

func TestFiltersAddUp(t *testing.T) {
	var request watchCreateRequest
	WithFilter(WatchFilterNoput).watch(&request)
	WithFilter(WatchFilterNodelete).watch(&request)
	if !slices.Equal(request.Filters, []WatchFilter{WatchFilterNoput, WatchFilterNodelete}) {
		t.Errorf("got %v", request.Filters)
	}
}

func TestAPrefixIsNeverWidenedToAllLaterKeys(t *testing.T) {
	if page := OpGet("a", WithFromKey(), WithRange("b")); string(page.RangeEnd) != "b" {
		t.Errorf("got %q", page.RangeEnd)
	}
	defer func() {
		if recover() == nil {
			t.Error("the deletion reaches beyond its prefix")
		}
	}()
	OpDelete("a/", WithPrefix(), WithFromKey())
}
