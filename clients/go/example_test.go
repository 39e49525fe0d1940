package zetcd_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"zetcd"
)

func Example() {
	ctx := context.Background()
	client, err := zetcd.New(zetcd.Config{Endpoints: []string{"tcp://127.0.0.1:2382"}})
	if err != nil {
		log.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Put(ctx, "greeting", "hello"); err != nil {
		log.Fatal(err)
	}
	found, err := client.Get(ctx, "greeting")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(found.KVs[0].Value))
}

func ExampleClient_Watch() {
	ctx := context.Background()
	client, _ := zetcd.New(zetcd.Config{})
	watch, err := client.Watch(ctx, "job/", zetcd.WithPrefix())
	if err != nil {
		log.Fatal(err)
	}
	defer watch.Close()
	for event, err := range watch.Events(ctx) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s is now %s\n", event.KV.Key, event.KV.Value)
	}
}

func ExampleLease_Lock() {
	ctx := context.Background()
	client, _ := zetcd.New(zetcd.Config{})
	lease, err := client.Lease(ctx, 15*time.Second)
	if err != nil {
		log.Fatal(err)
	}
	defer lease.Close(ctx)
	lock, err := lease.Lock(ctx, "nightly-report")
	if err != nil {
		log.Fatal(err)
	}
	defer lock.Release(ctx)
	fmt.Println("writing with the token", lock.Token)
}

func ExampleClient_Register() {
	ctx := context.Background()
	client, _ := zetcd.New(zetcd.Config{})
	defer client.Close()
	registration, err := client.Register(ctx, "services/web/1", "10.0.0.7:80", zetcd.RegisterOptions{})
	if err != nil {
		log.Fatal(err)
	}
	defer registration.Close(ctx)
	fmt.Println(registration.IsRegistered())
}

func ExampleClient_Lead() {
	client, _ := zetcd.New(zetcd.Config{})
	defer client.Close()
	schedule := func(ctx context.Context, leader *zetcd.Ownership) error {
		fmt.Println("leading with the token", leader.Token)
		<-ctx.Done()
		return nil
	}
	if err := client.Lead(context.Background(), "scheduler", zetcd.LeadOptions{Value: "web-1"}, schedule); err != nil {
		log.Print(err)
	}
}
