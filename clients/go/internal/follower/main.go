// Command follower caches a prefix for tests/integration/native_clients/test_caches.py, which describes its output.
package main

import (
	"bufio"
	"context"
	"encoding/hex"
	"encoding/json"
	"log"
	"log/slog"
	"os"
	"strings"
	"time"

	"zetcd"
)

func main() {
	client, err := zetcd.New(zetcd.Config{Endpoints: strings.Split(os.Args[1], ","), Logger: slog.Default()})
	if err != nil {
		log.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	cache, err := client.CachePrefix(ctx, os.Args[2])
	cancel()
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		defer client.Close()
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			snapshot, revision := cache.Snapshot()
			values := map[string]string{}
			for key, value := range snapshot {
				values[inHex(key)] = inHex(value)
			}
			say(map[string]any{"values": values, "revision": revision, "current": cache.IsCurrent()})
		}
	}()
	for update, err := range cache.Updates(context.Background()) {
		if err != nil {
			return
		}
		changes := map[string]any{}
		for _, each := range update.Changes {
			if changes[inHex(each.Key)] = inHex(each.Value); each.IsDeleted {
				changes[inHex(each.Key)] = nil
			}
		}
		say(map[string]any{"changes": changes, "current": update.IsCurrent})
	}
}

func inHex(text string) string { return hex.EncodeToString([]byte(text)) }

func say(line map[string]any) {
	if err := json.NewEncoder(os.Stdout).Encode(line); err != nil {
		log.Fatal(err)
	}
}
