package zetcd

import (
	"bytes"
	"context"
)

// Aliases for common response types, matching the names used by etcd's client.
type (
	GetResponse    = RangeResponse
	DeleteResponse = DeleteRangeResponse
)

// Get reads a key, or a range of keys if an option such as [WithPrefix] is given. The result reflects every write
// that was acknowledged before the call.
func (c *Client) Get(ctx context.Context, key string, options ...GetOption) (*GetResponse, error) {
	return Do(ctx, c, OpGet(key, options...))
}

// Put writes a key.
func (c *Client) Put(ctx context.Context, key, value string, options ...PutOption) (*PutResponse, error) {
	return Do(ctx, c, OpPut(key, value, options...))
}

// Delete deletes a key, or a range of keys if an option such as [WithPrefix] is given.
func (c *Client) Delete(ctx context.Context, key string, options ...DeleteOption) (*DeleteResponse, error) {
	return Do(ctx, c, OpDelete(key, options...))
}

// Compact discards the key history before the given revision.
func (c *Client) Compact(ctx context.Context, revision int64) error {
	_, err := Do(ctx, c, &CompactionRequest{Revision: revision})
	return err
}

// OpGet returns the request that [Client.Get] would send, for use in a transaction.
func OpGet(key string, options ...GetOption) *RangeRequest {
	request := &RangeRequest{Key: []byte(key)}
	for _, each := range options {
		each.get(request)
	}
	return request
}

// OpPut returns the request that [Client.Put] would send, for use in a transaction.
func OpPut(key, value string, options ...PutOption) *PutRequest {
	request := &PutRequest{Key: []byte(key), Value: []byte(value)}
	for _, each := range options {
		each.put(request)
	}
	return request
}

// OpDelete returns the request that [Client.Delete] would send, for use in a transaction.
func OpDelete(key string, options ...DeleteOption) *DeleteRangeRequest {
	request := &DeleteRangeRequest{Key: []byte(key)}
	for _, each := range options {
		each.delete(request)
	}
	return request
}

// Per-call options. Passing an option to a call that does not support it is a compile-time error.
type (
	// GetOption configures a call to [Client.Get].
	GetOption interface{ get(*RangeRequest) }
	// PutOption configures a call to [Client.Put].
	PutOption interface{ put(*PutRequest) }
	// DeleteOption configures a call to [Client.Delete].
	DeleteOption interface{ delete(*DeleteRangeRequest) }
	// WatchOption configures a call to [Client.Watch].
	WatchOption interface{ watch(*watchCreateRequest) }
)

// RangeOption expands a single key into a key range.
type RangeOption func(key []byte) (first, end []byte)

func (o RangeOption) get(r *RangeRequest)          { o.apply(&r.Key, &r.RangeEnd) }
func (o RangeOption) delete(r *DeleteRangeRequest) { o.apply(&r.Key, &r.RangeEnd) }
func (o RangeOption) watch(r *watchCreateRequest)  { o.apply(&r.Key, &r.RangeEnd) }

// apply replaces the range of any earlier option, but never lifts its upper bound, because a deletion would then reach
// all later keys. That combination panics, as it does in etcd's client.
func (o RangeOption) apply(key, end *[]byte) {
	wasBounded := len(*end) > 0 && !bytes.Equal(*end, fromHere)
	if *key, *end = o(*key); wasBounded && bytes.Equal(*end, fromHere) {
		panic("zetcd: WithFromKey would lift the upper bound of WithPrefix or WithRange; pass only one of them")
	}
}

// fromHere is the special range end that denotes a range with no upper bound.
var fromHere = []byte{0}

// WithPrefix selects all keys that have the given key as a prefix. An empty prefix selects every key.
func WithPrefix() RangeOption { return prefixRange }

func prefixRange(prefix []byte) (first, end []byte) {
	if len(prefix) == 0 {
		return fromHere, fromHere
	}
	// Avoid bytes.TrimRight, which would strip not just 0xff but all trailing bytes that are invalid UTF-8.
	end = prefix
	for len(end) > 0 && end[len(end)-1] == 0xff {
		end = end[:len(end)-1]
	}
	if len(end) == 0 {
		return prefix, fromHere
	}
	end = bytes.Clone(end)
	end[len(end)-1]++
	return prefix, end
}

// WithRange selects the keys from the given key up to, but not including, end.
func WithRange(end string) RangeOption {
	return func(key []byte) ([]byte, []byte) { return key, []byte(end) }
}

// WithFromKey selects all keys that are greater than or equal to the given key. It panics if it follows [WithPrefix]
// or [WithRange].
func WithFromKey() RangeOption {
	return func(key []byte) ([]byte, []byte) {
		if len(key) == 0 {
			key = fromHere
		}
		return key, fromHere
	}
}

// RevisionOption specifies the revision for a read or a watch.
type RevisionOption int64

func (o RevisionOption) get(r *RangeRequest)         { r.Revision = int64(o) }
func (o RevisionOption) watch(r *watchCreateRequest) { r.StartRevision = int64(o) }

// WithRevision reads keys as of the given revision, or starts a watch at that revision.
func WithRevision(revision int64) RevisionOption { return RevisionOption(revision) }

// PrevKVOption requests the key-value pairs as they were before a change.
type PrevKVOption struct{}

func (PrevKVOption) put(r *PutRequest)            { r.PrevKV = true }
func (PrevKVOption) delete(r *DeleteRangeRequest) { r.PrevKV = true }
func (PrevKVOption) watch(r *watchCreateRequest)  { r.PrevKV = true }

// WithPrevKV includes the previous key-value pairs in the response.
func WithPrevKV() PrevKVOption { return PrevKVOption{} }

type (
	getOption   func(*RangeRequest)
	putOption   func(*PutRequest)
	watchOption func(*watchCreateRequest)
)

func (o getOption) get(r *RangeRequest)           { o(r) }
func (o putOption) put(r *PutRequest)             { o(r) }
func (o watchOption) watch(r *watchCreateRequest) { o(r) }

// WithLimit sets the maximum number of keys to return.
func WithLimit(limit int64) GetOption {
	return getOption(func(r *RangeRequest) { r.Limit = limit })
}

// WithSort sorts the results by the given target, in the given order.
func WithSort(target SortTarget, order SortOrder) GetOption {
	return getOption(func(r *RangeRequest) { r.SortTarget, r.SortOrder = target, order })
}

// WithSerializable reads from the member's local store without contacting other members. The result may be stale.
func WithSerializable() GetOption {
	return getOption(func(r *RangeRequest) { r.Serializable = true })
}

// WithKeysOnly omits values from the response.
func WithKeysOnly() GetOption {
	return getOption(func(r *RangeRequest) { r.KeysOnly = true })
}

// WithCountOnly requests only the number of matching keys.
func WithCountOnly() GetOption {
	return getOption(func(r *RangeRequest) { r.CountOnly = true })
}

// WithLease attaches the key to a lease, so that the key is deleted when the lease expires or is revoked.
func WithLease(id int64) PutOption {
	return putOption(func(r *PutRequest) { r.Lease = id })
}

// WithIgnoreValue updates only the key's lease and keeps its current value. The value passed to the call must be
// empty.
func WithIgnoreValue() PutOption {
	return putOption(func(r *PutRequest) { r.IgnoreValue = true })
}

// WithIgnoreLease keeps the key's current lease.
func WithIgnoreLease() PutOption {
	return putOption(func(r *PutRequest) { r.IgnoreLease = true })
}

// WithFilter filters out events of the given types.
func WithFilter(filters ...WatchFilter) WatchOption {
	return watchOption(func(r *watchCreateRequest) { r.Filters = append(r.Filters, filters...) })
}

// WithProgress requests periodic progress notifications, which contain no events, while the watch is idle.
func WithProgress() WatchOption {
	return watchOption(func(r *watchCreateRequest) { r.ProgressNotify = true })
}

// WithRequireLeader makes the watch fail with [ErrNoLeader] if its member has been without a leader for some time.
// The next watch then starts on a different member. Without this option, the watch moves to a member that has a
// leader, or waits if none has.
func WithRequireLeader() WatchOption {
	return watchOption(func(r *watchCreateRequest) { r.NeedLeader = true })
}
