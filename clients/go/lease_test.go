package zetcd

import (
	"log/slog"
	"strings"
	"testing"
	"time"
)

func TestALeaseThatCannotBeRenewedIsLostOnce(t *testing.T) {
	for name, answer := range map[string]func(*peer, uint64){
		"silence":        func(*peer, uint64) {},
		"refusal":        func(p *peer, id uint64) { p.refuse(id, ErrPermissionDenied) },
		"wrong response": func(p *peer, id uint64) { p.send(frameRes, id, &PutResponse{Header: testHeader}) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := startGateway(t, func(p *peer, h frameHeader, m Message) {
				switch m.(type) {
				case *LeaseGrantRequest:
					p.send(frameRes, h.requestID, &LeaseGrantResponse{Header: testHeader, ID: 11, TTL: 1})
				case *LeaseKeepAliveRequest:
					answer(p, h.requestID)
				}
			})
			var log strings.Builder
			client := startClient(t, Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}, g)
			lease, err := client.Lease(t.Context(), time.Second)
			if err != nil {
				t.Fatal(err)
			}
			<-lease.Done()
			_ = client.Close()
			if count := strings.Count(log.String(), "lease lost"); count != 1 {
				t.Errorf("the loss was logged %d times", count)
			}
		})
	}
}
