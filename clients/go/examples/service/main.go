// Command service registers itself, caches its settings, and works while it leads.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"zetcd"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: service DIRECTORY|URLS NAME")
	}
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	if err := serve(ctx, os.Args[1], os.Args[2]); err != nil && ctx.Err() == nil {
		log.Fatal(err)
	}
}

func serve(ctx context.Context, cluster, name string) error {
	client, err := zetcd.FromDirectory(cluster, zetcd.Config{}) // The directory is from "zetcd grant".
	if strings.Contains(cluster, "://") {                       // These are the URLs of a development cluster instead.
		client, err = zetcd.New(zetcd.Config{Endpoints: strings.Split(cluster, ",")})
	}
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
			greeting, _ := settings.Get("settings/greeting")
			fmt.Println(name, "says", cmp.Or(greeting, "hello"))
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
			}
		}
		return nil
	})
}
