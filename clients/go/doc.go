// Package zetcd is a client of zetcd's native protocol.
//
//	client, err := zetcd.New(zetcd.Config{Endpoints: []string{"tcp://db1:2382", "tcp://db2:2382"}})
//	_, err = client.Put(ctx, "greeting", "hello")
//	found, err := client.Get(ctx, "greeting")
//
// A [Client] talks to one member, and goes on with the next one when that dies, hangs, stops or has no leader.
// A [Watch] goes on with it: it loses no change and repeats none. A [Lease] is kept alive, and carries locks
// and leaderships.
//
// # Errors
//
// Reads are repeated until the context of the call ends. A change is sent again only if the member says that it
// did nothing. If nobody knows, the call fails, and [MayHaveHappened] says so: look before you make the change
// again. The client fences such a write, so what you read then is final: see [Client.HasFence].
//
//	if _, err := client.Put(ctx, key, value); zetcd.MayHaveHappened(err) {
//		// The value may be there.
//	}
//
// # Files
//
//	client, dialer      configuration; which member comes next
//	handshake           from a TCP connection to a session
//	session, pulse      one connection to one member; whether both sides live
//	call                one request, until it has its answer
//	fence               keeps abandoned writes from being executed later
//	watch               one watch, across sessions
//	kv, txn, lease      what a client can do
//	lock, election      recipes made of that
//	claim               the key of a lock, and its clean-up
//	codec, frame        bytes and messages
//	errors              what callers are told
//	messages, catalogue made from protocol/schema.json by "go generate"
//
// Package internal/zmtp is ZeroMQ's wire protocol, package curve its encryption.
package zetcd

//go:generate go run ./internal/generate ../../protocol/schema.json
