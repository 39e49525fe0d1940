package zetcd

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAnHTTPPortFailsTheCallAndIsLogged(t *testing.T) {
	server := httptest.NewServer(nil)
	defer server.Close()
	var log bytes.Buffer
	address := server.Listener.Addr().String()
	c := startClient(t, Config{Endpoints: []string{address}, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	_, err := c.Get(t.Context(), "a")
	if !errors.Is(err, ErrNotConnected) || !errors.Is(err, ErrWrongPort) || CanRetry(err) {
		t.Errorf("the get says %v", err)
	}
	_ = c.Close()
	if want := `level=WARN msg="connection failed" endpoint=` + address; !strings.Contains(log.String(), want) {
		t.Errorf("the log is %q", log.String())
	}
}

func TestACallThatEndsDuringTheLoginSaysThatTheMemberRuns(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	g := startGateway(t, func(_ *peer, _ frameHeader, m Message) {
		if _, isLogin := m.(*AuthenticateRequest); isLogin {
			cancel()
		}
	})
	c := startClient(t, Config{Username: "ann", Password: "right"}, g)
	_, err := c.CachePrefix(ctx, "a")
	if !errors.Is(err, ErrNotConnected) || !strings.Contains(err.Error(), "has not answered the login") {
		t.Errorf("opening the cache says %v", err)
	}
}
