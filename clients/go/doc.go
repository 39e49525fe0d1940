// Package zetcd implements a client for zetcd's native protocol.
//
//	client, err := zetcd.FromDirectory("shop", zetcd.Config{}) // written by: zetcd grant shop --prefix /shop/
//	_, err = client.Put(ctx, "/shop/greeting", "hello")
//	found, err := client.Get(ctx, "/shop/greeting")
//
// A [Client] communicates with one member at a time, and fails over to the next if that member crashes, hangs, shuts
// down or has no leader. A [Watch] resumes after a failover without missing or duplicating events. A [Lease] is kept
// alive automatically, and is used to acquire locks and to campaign in elections. A [Cache] keeps a local copy of a
// prefix. [Client.Register] keeps a key registered, and [Client.Lead] runs a function while this process leads.
//
// # Errors
//
// Reads are retried until the call's context is done. A write is retried only if the member reports that it had no
// effect. If the outcome is unknown, the call returns an error for which [MayHaveHappened] is true, and you should
// check whether the write was applied before retrying it. The client fences such writes, so the result of that check
// is final. See [Client.HasFence].
//
//	if _, err := client.Put(ctx, key, value); zetcd.MayHaveHappened(err) {
//		// The value may be there.
//	}
//
// # Files
//
//	client, dialer      configuration; which member comes next
//	directory           the configuration that "zetcd grant" writes
//	membership, listing which addresses the client uses; how it learns new ones
//	handshake           from a TCP connection to a session
//	session, pulse      one connection to one member; whether both sides live
//	call                one request, until it has its answer
//	fence               keeps abandoned writes from being executed later
//	watch               one watch, across sessions
//	kv, txn, lease      what a client can do
//	lock, election      recipes made of that
//	lead, registration  recipes that start over after a loss
//	cache               a local copy of a prefix
//	cache_updates       tells its readers of changes
//	claim               the key of a lock, and its clean-up
//	warnings            why a recipe makes no progress
//	codec, frame        bytes and messages
//	errors              what callers are told
//	messages, catalogue made from protocol/schema.json by "go generate"
//
// Package internal/zmtp implements ZeroMQ's wire protocol, and package curve implements its encryption.
package zetcd

//go:generate go run ./internal/generate ../../protocol/schema.json
