// Command service registers itself, caches its settings, and works while it leads. Usage: service ENDPOINTS NAME
package main

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"zetcd"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: service ENDPOINTS NAME")
	}
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	if err := serve(ctx, strings.Split(os.Args[1], ","), os.Args[2]); err != nil && ctx.Err() == nil {
		log.Fatal(err)
	}
}

func serve(ctx context.Context, endpoints []string, name string) error {
	client, err := zetcd.New(zetcd.Config{Endpoints: endpoints, Logger: slog.Default()})
	if err != nil {
		return err
	}
	defer client.Close()
	registration, err := client.Register(ctx, "services/"+name, name, zetcd.RegisterOptions{TTL: 10 * time.Second})
	if err != nil {
		return err
	}
	defer registration.Close(context.Background())
	settings, err := client.CachePrefix(ctx, "settings/")
	if err != nil {
		return err
	}
	options := zetcd.LeadOptions{Value: name, TTL: 10 * time.Second}
	return client.Lead(ctx, "scheduler", options, func(ctx context.Context, leader *zetcd.Ownership) error {
		fmt.Println(name, "leads with token", leader.Token)
		defer fmt.Println(name, "stopped leading")
		for ctx.Err() == nil {
			greeting, exists := settings.Get("settings/greeting")
			if !exists {
				greeting = "hello"
			}
			fmt.Println(name, "says", greeting)
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
			}
		}
		return nil
	})
}
