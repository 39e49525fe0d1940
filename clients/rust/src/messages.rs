//! The protocol's messages, enums and errors.
//!
//! Made from `protocol/schema.json` by `ZETCD_WRITE=1 cargo test --test schema`: do not edit.

use crate::codec::Operand;
use crate::describe::{enumeration, messages, one_of, parts, requests};
use crate::error::catalogue;

enumeration! {
    /// The operation that an AlarmRequest performs.
    AlarmAction {
        Get = 0,
        Activate = 1,
        Deactivate = 2,
    }
}

enumeration! {
    /// The condition that an alarm reports. While an alarm is active for any member, its restrictions apply to the entire cluster.
    AlarmType {
        None = 0,
        NoSpace = 1,
        Corrupt = 2,
    }
}

enumeration! {
    /// The operator used in a comparison.
    CompareResult {
        Equal = 0,
        Greater = 1,
        Less = 2,
        NotEqual = 3,
    }
}

enumeration! {
    /// The field of a key that a comparison tests.
    CompareTarget {
        Version = 0,
        Create = 1,
        Mod = 2,
        Value = 3,
        Lease = 4,
    }
}

enumeration! {
    /// The operation that a DowngradeRequest performs.
    DowngradeAction {
        Validate = 0,
        Enable = 1,
        Cancel = 2,
    }
}

enumeration! {
    /// The type of change made to a key.
    EventType {
        Put = 0,
        Delete = 1,
    }
}

enumeration! {
    /// The type of access that a permission grants.
    PermissionType {
        Read = 0,
        Write = 1,
        ReadWrite = 2,
    }
}

enumeration! {
    /// The sort order for range results. NONE is treated as ASCEND if the sort target is not KEY.
    SortOrder {
        None = 0,
        Ascend = 1,
        Descend = 2,
    }
}

enumeration! {
    /// The field by which range results are sorted.
    SortTarget {
        Key = 0,
        Version = 1,
        Create = 2,
        Mod = 3,
        Value = 4,
    }
}

enumeration! {
    /// A filter that excludes one type of event from a watch.
    WatchFilter {
        NoPut = 0,
        NoDelete = 1,
    }
}

parts! {
    /// An active alarm.
    AlarmMember {
        /// The id of the member that the alarm applies to, or 0 if unknown.
        member_id: u64,
        /// The alarm type.
        alarm: AlarmType,
    }

    /// An entry in a key listing: either a key or a prefix that ends with the separator.
    Child {
        /// The full key or prefix.
        key: Vec<u8>,
        /// The number of keys with this prefix, capped at 100. It is 0 if this entry is a key rather than a prefix.
        count: i64 = 0,
        /// Whether counting stopped early, in which case there may be more keys than `count` indicates.
        is_partial: bool = false,
    }

    /// The space used by a single key or by all keys with a given prefix. Byte counts include both keys and values.
    ChildSize {
        /// The key or prefix. A name longer than 470 bytes is truncated to that length and treated as a prefix.
        key: Vec<u8>,
        /// Whether this entry represents all keys that begin with `key`.
        is_prefix: bool = false,
        /// The number of live keys.
        keys: i64 = 0,
        /// The total size of the latest revisions of the live keys, in bytes.
        live_bytes: i64 = 0,
        /// The number of old values and deletions that have not been compacted yet.
        old_revisions: i64 = 0,
        /// The total size of the old revisions, in bytes.
        history_bytes: i64 = 0,
    }

    /// A condition in a transaction.
    Compare {
        /// The comparison operator. The key's field is the left-hand side, and `operand` is the right-hand side.
        result: CompareResult,
        /// The field to compare.
        target: CompareTarget,
        /// The key to test. Must not be empty.
        key: Vec<u8>,
        /// The value to compare against: `bin` if the target is VALUE, and an integer otherwise.
        operand: Operand = Default::default(),
        /// The exclusive end of a range to test. If set, the condition must be true for every key in the range.
        range_end: Vec<u8> = Default::default(),
    }

    /// A single change to a key. For a DELETE event, `kv` contains only `key` and `mod_revision`.
    Event {
        /// The type of change.
        kind: EventType,
        /// The key-value pair after the change. For a DELETE event, only `key` and `mod_revision` are set.
        kv: KeyValue,
        /// The key-value pair before the change, if it was requested and is still available.
        prev_kv: Option<KeyValue> = Default::default(),
    }

    /// A key that matched a search.
    FoundKey {
        /// The full key.
        key: Vec<u8>,
        /// The revision of the most recent change to the key.
        revision: i64 = 0,
        /// Whether the most recent change deleted the key.
        is_deleted: bool = false,
    }

    /// A put or delete in a key's history. The value is not included.
    KeyChange {
        /// The revision at which the change was made.
        revision: i64,
        /// The key's version after the change. It is 1 if the change created the key and 0 if it deleted the key.
        version: i64 = 0,
        /// The size of the value, in bytes.
        value_bytes: i64 = 0,
        /// The id of the lease that the key was attached to, or 0 if it had no lease.
        lease: i64 = 0,
        /// The earliest time at which the responding member could have applied the change, as a Unix time in seconds, or 0 if unknown.
        earliest: i64 = 0,
        /// The latest time at which the responding member could have applied the change, as a Unix time in seconds, or 0 if unknown.
        latest: i64 = 0,
    }

    /// A key-value pair as of a particular revision.
    KeyValue {
        /// The key, which can be any non-empty byte string.
        key: Vec<u8>,
        /// The revision at which the key was created.
        create_revision: i64 = 0,
        /// The revision at which the key was last modified.
        mod_revision: i64 = 0,
        /// The number of times the key has been written since it was created, starting at 1. A tombstone has version 0.
        version: i64 = 0,
        /// The value, which can be any byte string.
        value: Vec<u8> = Default::default(),
        /// The id of the lease that the key is attached to, or 0 if it has no lease.
        lease: i64 = 0,
    }

    /// The resource limits for a single user, or for a key prefix across all users. Set either `user` or `prefix`. In the numeric fields, 0 means unlimited.
    Limit {
        /// The name of the user that the limit applies to.
        user: String = Default::default(),
        /// The key prefix that the limit applies to, up to 470 bytes long.
        prefix: Vec<u8> = Default::default(),
        /// The maximum number of requests per second, per gateway.
        requests: i64 = 0,
        /// The maximum number of open watchers per gateway.
        watches: i64 = 0,
        /// The maximum number of leases that the user can hold at one time. Not available for prefixes.
        leases: i64 = 0,
        /// The maximum number of keys under the prefix, or in the ranges that the user's roles can write to.
        keys: i64 = 0,
        /// The maximum total size, in bytes, of the keys covered by this limit and their current values.
        stored_bytes: i64 = 0,
        /// The maximum number of bytes that puts can write per second, per gateway.
        write_rate: i64 = 0,
        /// The maximum number of keys that a single request from the user can scan. Not available for prefixes.
        request_keys: i64 = 0,
        /// The maximum total size, in bytes, of the keys and values in a single response to the user. Not available for prefixes.
        response_bytes: i64 = 0,
        /// The maximum number of connections that the user can have open per gateway. Not available for prefixes.
        connections: i64 = 0,
    }

    /// A limit and the current usage against it.
    LimitUse {
        /// The configured limit.
        limit: Limit,
        /// The number of leases that the user holds. Reported only if leases are limited.
        leases: i64 = 0,
        /// The number of keys that count toward the limit. Reported only if keys or stored bytes are limited.
        keys: i64 = 0,
        /// The number of stored bytes that count toward the limit.
        stored_bytes: i64 = 0,
        /// Whether the usage counts are complete. False while data written before the limit was set is still being counted.
        is_counted: bool = true,
    }

    /// A lease and the first few keys attached to it.
    ListedLease {
        /// The lease id.
        id: i64,
        /// The lease's granted TTL, in seconds.
        granted_ttl: i64 = 0,
        /// The number of attached keys that the caller is permitted to read, capped at 100.
        count: i64 = 0,
        /// Whether counting stopped early, in which case there may be more keys than `count` indicates.
        is_partial: bool = false,
        /// The first few attached keys that the caller is permitted to read.
        keys: Vec<Vec<u8>> = Default::default(),
    }

    /// A cluster member, equivalent to etcd's Member. Internally, this message is also stored by the apply actor and used as the context of a ConfChange.
    Member {
        /// The member id, an unsigned 64-bit integer.
        id: u64,
        /// The member's name. Empty until the member starts for the first time.
        name: String = Default::default(),
        /// The URLs that other members use to connect to this member.
        peer_urls: Vec<String> = Default::default(),
        /// The URLs on which the member serves the etcd API.
        client_urls: Vec<String> = Default::default(),
        /// Whether the member is a learner (a non-voting member).
        is_learner: bool = false,
        /// The URLs on which the member serves the native protocol.
        native_urls: Vec<String> = Default::default(),
    }

    /// Grants read or write access to a single key or a range of keys.
    Permission {
        /// The type of access to grant.
        kind: PermissionType,
        /// The key, or the first key in the range. Must not be empty.
        key: Vec<u8>,
        /// The exclusive end of the range, with the same conventions as in RangeRequest.
        range_end: Vec<u8> = Default::default(),
    }

    /// The store revision and Raft term at the time of a response. The cluster id and member id are provided in the session's WELCOME frame.
    ResponseHeader {
        /// The current store revision or, if the request made a change, the revision of that change.
        revision: i64,
        /// The responding member's Raft term.
        raft_term: i64,
    }
}

one_of! {
    /// An operation of a transaction.
    Operation {
        RangeRequest = 1,
        PutRequest = 2,
        DeleteRangeRequest = 3,
        TxnRequest = 4,
    }
}

one_of! {
    /// What came of an operation.
    OperationResult {
        RangeResponse = 64,
        PutResponse = 65,
        DeleteRangeResponse = 66,
        TxnResponse = 67,
    }
}

messages! {
    /// Lists the active alarms, or activates or deactivates an alarm across the cluster.
    AlarmRequest = 35 {
        /// The operation to perform.
        action: AlarmAction = Default::default(),
        /// The id of the member that the alarm applies to, or 0 if unknown. Ignored for GET.
        member_id: u64 = 0,
        /// The alarm type. When listing alarms, NONE matches all types.
        alarm: AlarmType = Default::default(),
    }

    /// The response to an AlarmRequest. It contains the requested alarms, or the alarm that the request changed, if any.
    AlarmResponse = 98 {
        /// The response header.
        header: ResponseHeader,
        /// The alarms, sorted by type and then by member id.
        alarms: Vec<AlarmMember> = Default::default(),
    }

    /// Disables authentication and invalidates all tokens.
    AuthDisableRequest = 37 {
    }

    /// The response to an AuthDisableRequest.
    AuthDisableResponse = 101 {
        /// The response header.
        header: ResponseHeader,
    }

    /// Enables authentication. A `root` user with the `root` role must already exist.
    AuthEnableRequest = 36 {
        /// Ignored. The server generates the token signing key itself.
        token_key: Vec<u8> = Default::default(),
    }

    /// The response to an AuthEnableRequest.
    AuthEnableResponse = 100 {
        /// The response header.
        header: ResponseHeader,
    }

    /// Returns whether authentication is enabled.
    AuthStatusRequest = 38 {
    }

    /// The response to an AuthStatusRequest.
    AuthStatusResponse = 102 {
        /// The response header.
        header: ResponseHeader,
        /// Whether authentication is enabled.
        is_enabled: bool = false,
        /// The auth revision, which increases with every change to users, roles or permissions.
        auth_revision: i64 = 0,
    }

    /// Logs in as a user. Once the server responds, the session runs as that user. Send the request again to switch users.
    AuthenticateRequest = 39 {
        /// The user name.
        name: String,
        /// The password, in plaintext. See "Security" in the specification.
        password: String = Default::default(),
    }

    /// The response to an AuthenticateRequest.
    AuthenticateResponse = 103 {
        /// The response header.
        header: ResponseHeader,
        /// An authentication token that can be used in the HELLO frame of other sessions.
        token: String = Default::default(),
    }

    /// Lists the immediate children of a key prefix, omitting keys that the caller is not permitted to read.
    ChildrenRequest = 61 {
        /// The prefix to list, or empty for the entire keyspace.
        prefix: Vec<u8> = Default::default(),
        /// The separator between levels, up to 8 bytes long. Keys that contain the separator after the prefix are grouped under a longer prefix. If empty, each key is a separate child.
        separator: Vec<u8> = Default::default(),
        /// Restricts the results to keys in which these bytes immediately follow the prefix.
        beginning: Vec<u8> = Default::default(),
        /// The `next` value from the previous page.
        start: Vec<u8> = Default::default(),
        /// The maximum number of results per page, up to 500. If 0, the default of 100 is used.
        limit: i64 = 0,
        /// The revision to read at, or 0 for the current revision.
        revision: i64 = 0,
        /// If true, the member reads from its local store, so the result may be stale.
        serializable: bool = false,
    }

    /// The response to a ChildrenRequest.
    ChildrenResponse = 86 {
        /// The response header.
        header: ResponseHeader,
        /// The children, in key order.
        children: Vec<Child> = Default::default(),
        /// The `start` value for the next page, or empty if this is the last page. A page can have no results even if more pages follow.
        next: Vec<u8> = Default::default(),
    }

    /// Opens a session.
    ClientHello = 120 {
        /// The minor protocol versions that the client supports, in ascending order.
        minors: Vec<i64> = vec![0],
        /// The optional features that the client wants to use. The server ignores any that it does not recognize.
        features: Vec<String> = Default::default(),
        /// A free-form client name for logging, such as `mytool/1.0`. The server truncates it to 100 characters.
        client: String = Default::default(),
        /// An authentication token, or empty if the client does not have one.
        token: String = Default::default(),
    }

    /// Discards the key history before a given revision.
    CompactionRequest = 5 {
        /// The revision to compact to. It becomes the oldest revision that can be read.
        revision: i64,
        /// If true, the server does not respond until the compacted data has been physically removed.
        physical: bool = false,
    }

    /// The response to a CompactionRequest.
    CompactionResponse = 68 {
        /// The response header.
        header: ResponseHeader,
    }

    /// Shrinks the responding member's store by removing its free pages. The member continues to serve requests meanwhile. The server does not impose a deadline, and defragmentation continues even if the client stops waiting.
    DefragmentRequest = 46 {
    }

    /// The response to a DefragmentRequest. It is sent once defragmentation is complete.
    DefragmentResponse = 110 {
        /// The response header.
        header: ResponseHeader,
    }

    /// Deletes a single key or a range of keys.
    DeleteRangeRequest = 3 {
        /// The key to delete, or the first key in the range.
        key: Vec<u8>,
        /// The exclusive end of the range, with the same conventions as in RangeRequest.
        range_end: Vec<u8> = Default::default(),
        /// If true, the response includes the deleted key-value pairs.
        prev_kv: bool = false,
    }

    /// The response to a DeleteRangeRequest.
    DeleteRangeResponse = 66 {
        /// The response header.
        header: ResponseHeader,
        /// The number of keys deleted. If it is 0, no new revision was created.
        deleted: i64 = 0,
        /// The deleted key-value pairs, if they were requested.
        prev_kvs: Vec<KeyValue> = Default::default(),
    }

    /// Checks the target of a rollback. No action changes anything, because a rollback to the previous release needs no preparation.
    DowngradeRequest = 44 {
        /// The operation to perform.
        action: DowngradeAction = Default::default(),
        /// The previous zetcd release to downgrade to, such as 0.14. Not required for CANCEL.
        version: String = Default::default(),
    }

    /// The response to a DowngradeRequest.
    DowngradeResponse = 108 {
        /// The response header.
        header: ResponseHeader,
        /// Always false.
        is_enabled: bool = false,
    }

    /// Describes why a request failed. Also used to report failed requests within a node.
    ErrorBody = 122 {
        /// The error's number in the error catalogue, or 0 if it is not listed there.
        number: i64,
        /// The gRPC status code.
        code: i64,
        /// The error message, worded exactly as in etcd.
        text: String,
        /// Retry class for this error. Takes precedence over the class listed in the catalogue.
        retry: i64,
        /// Human-readable details, such as the field or limit involved. The wording is subject to change.
        detail: String = Default::default(),
    }

    /// Prevents a session's outstanding writes, up to a given request id, from being executed later.
    FenceRequest = 18 {
        /// The secret from the WELCOME frame of the session that sent the writes.
        fence_secret: Vec<u8>,
        /// The highest request id to fence. All writes with lower ids are also fenced.
        last_id: u64,
        /// If nonzero, the response reports which writes with ids from `first_id` to `last_id` were executed.
        first_id: u64 = 0,
        /// A revision from a response header that the session received before it sent request `first_id`, or 0 if there is none. Used only with `first_id`.
        revision: i64 = 0,
    }

    /// The response to a FenceRequest. It guarantees that each fenced write either has already been executed or never will be.
    FenceResponse = 82 {
        /// The response header.
        header: ResponseHeader,
        /// Whether the `executed` list is complete. False if the list was not requested or the member's records do not go back far enough.
        is_known: bool = false,
        /// The request ids of the writes that were executed successfully, in ascending order.
        executed: Vec<u64> = Default::default(),
    }

    /// Closes a session because the member is shutting down, or because the client is unresponsive or has stopped reading.
    GoAway = 123 {
        /// A human-readable reason for closing the session.
        reason: String,
        /// How long the client should wait before reconnecting, in milliseconds. The client should add jitter to this delay.
        reconnect_after_ms: i64 = 0,
        /// If nonzero, the server has not read any request with this id or higher, and never will. If 0, the server is not reporting which requests are unread.
        first_unread_id: i64 = 0,
    }

    /// Computes a hash of the key-value history up to a given revision.
    HashKVRequest = 32 {
        /// The revision to hash up to, or 0 for the current revision.
        revision: i64 = 0,
    }

    /// The response to a HashKVRequest. All members return the same hash for the same `hash_revision`.
    HashKVResponse = 96 {
        /// The response header.
        header: ResponseHeader,
        /// The CRC-32C checksum of the key-value history.
        hash: i64,
        /// The compact revision that was used when computing the hash.
        compact_revision: i64,
        /// The revision up to which the history was hashed.
        hash_revision: i64,
    }

    /// Returns the responding member's verdict on cluster health. Does not require a leader or authentication.
    HealthRequest = 17 {
    }

    /// The response to a HealthRequest.
    HealthResponse = 81 {
        /// The response header.
        header: ResponseHeader,
        /// The health verdict, as a JSON object. See docs/monitoring.md for its fields.
        verdict: String,
        /// The members that have been removed from the cluster, sorted by id. Empty if authentication is enabled and the caller has not logged in.
        removed: Vec<Member> = Default::default(),
    }

    /// Lists the changes made to a key, newest first.
    HistoryRequest = 62 {
        /// The key to look up. Must not be empty.
        key: Vec<u8>,
        /// If nonzero, only changes made before this revision are returned.
        before: i64 = 0,
        /// The maximum number of results per page, up to 500. If 0, the default of 100 is used.
        limit: i64 = 0,
        /// If true, the member reads from its local store, so the result may be stale.
        serializable: bool = false,
    }

    /// The response to a HistoryRequest.
    HistoryResponse = 87 {
        /// The response header.
        header: ResponseHeader,
        /// The changes, newest first.
        changes: Vec<KeyChange> = Default::default(),
        /// Whether older changes are available.
        more: bool = false,
        /// The revision of the last compaction. Only the most recent change at or before this revision is retained. To get that change's value, read the key at this revision.
        compact_revision: i64 = 0,
    }

    /// Creates a lease.
    LeaseGrantRequest = 10 {
        /// The requested TTL in seconds. A value below the server's minimum TTL is silently raised to that minimum.
        ttl: i64,
        /// The id to use for the lease, or 0 to let the server choose one. The gateway chooses the id before proposing the request, so all members use the same one.
        id: i64 = 0,
    }

    /// The response to a LeaseGrantRequest.
    LeaseGrantResponse = 74 {
        /// The response header.
        header: ResponseHeader,
        /// The id of the new lease.
        id: i64,
        /// The TTL that was actually granted, in seconds.
        ttl: i64,
    }

    /// Renews a lease. The leader's lessor handles this request without going through the log.
    LeaseKeepAliveRequest = 12 {
        /// The id of the lease to renew.
        id: i64,
    }

    /// The response to a LeaseKeepAliveRequest. A `ttl` of 0 means that the lease has expired, has been revoked or does not exist.
    LeaseKeepAliveResponse = 76 {
        /// The response header.
        header: ResponseHeader,
        /// The lease id from the request.
        id: i64,
        /// The number of seconds until the lease expires, or 0 if it has already expired, has been revoked or does not exist.
        ttl: i64,
    }

    /// Lists the leases on the responding member. In zetcd, this read is linearizable.
    LeaseLeasesRequest = 14 {
    }

    /// The response to a LeaseLeasesRequest.
    LeaseLeasesResponse = 78 {
        /// The response header.
        header: ResponseHeader,
        /// The lease ids, sorted by granted TTL and then by id.
        leases: Vec<i64> = Default::default(),
    }

    /// Lists leases in id order, each with the first few attached keys that the caller is permitted to read.
    LeasePageRequest = 63 {
        /// The lease id at which the page starts. Negative ids sort after positive ids.
        start: i64 = 0,
        /// The maximum number of results per page, up to 500. If 0, the default of 100 is used.
        limit: i64 = 0,
        /// The maximum number of attached keys to list for each lease, up to 100.
        keys: i64 = 0,
        /// If true, the member reads from its local store, so the result may be stale.
        serializable: bool = false,
    }

    /// The response to a LeasePageRequest.
    LeasePageResponse = 88 {
        /// The response header.
        header: ResponseHeader,
        /// The leases on this page. Unless the caller has read access to all keys, a lease is included only if the caller can read at least one of its keys.
        leases: Vec<ListedLease> = Default::default(),
        /// The `start` value for the next page, or 0 if this is the last page. A page can have no results even if more pages follow.
        next: i64 = 0,
    }

    /// Revokes a lease and deletes all of its keys in a single revision.
    LeaseRevokeRequest = 11 {
        /// The id of the lease to revoke.
        id: i64,
    }

    /// The response to a LeaseRevokeRequest.
    LeaseRevokeResponse = 75 {
        /// The response header.
        header: ResponseHeader,
    }

    /// Returns a lease's remaining TTL. The leader's lessor handles this request without going through the log.
    LeaseTimeToLiveRequest = 13 {
        /// The id of the lease to look up.
        id: i64,
        /// If true, the response lists the keys attached to the lease.
        keys: bool = false,
    }

    /// The response to a LeaseTimeToLiveRequest. A `ttl` of -1 means that the lease has expired or does not exist.
    LeaseTimeToLiveResponse = 77 {
        /// The response header.
        header: ResponseHeader,
        /// The lease id from the request.
        id: i64,
        /// The remaining TTL in seconds, or -1 if the lease has expired or does not exist.
        ttl: i64,
        /// The granted TTL, in seconds. Each keep-alive resets the lease's remaining time to this value.
        granted_ttl: i64 = 0,
        /// The keys attached to the lease, if they were requested.
        keys: Vec<Vec<u8>> = Default::default(),
    }

    /// Lists all limits.
    LimitListRequest = 8 {
    }

    /// The response to a LimitListRequest.
    LimitListResponse = 72 {
        /// The response header.
        header: ResponseHeader,
        /// The user limits followed by the prefix limits, with each group in sorted order.
        limits: Vec<LimitUse> = Default::default(),
    }

    /// Sets the limit for a user or prefix, replacing any existing limit. See "Limits of users and prefixes" in the specification.
    LimitSetRequest = 7 {
        /// The new limit. If all of its numeric fields are 0, the existing limit is removed.
        limit: Limit,
    }

    /// The response to a LimitSetRequest.
    LimitSetResponse = 71 {
        /// The response header.
        header: ResponseHeader,
        /// The previous limit, or nil if there was none.
        before: Option<Limit> = Default::default(),
    }

    /// Adds a member to the cluster. The new member has no name until it starts.
    MemberAddRequest = 40 {
        /// Between 1 and 16 URLs that other members will use to connect to the new member. Use `tcp://host:port`, or `https://` for TLS. The `http://` scheme is equivalent to `tcp://` but results in a different member id.
        peer_urls: Vec<String>,
        /// If true, the member is added as a learner, which replicates the log but does not vote.
        is_learner: bool = false,
    }

    /// The response to a MemberAddRequest. It is sent once the responding member has applied the change.
    MemberAddResponse = 104 {
        /// The response header. As in etcd, its revision is 0.
        header: ResponseHeader,
        /// The newly added member.
        member: Member,
        /// All members of the cluster, including the new one, sorted by id.
        members: Vec<Member> = Default::default(),
    }

    /// Lists the members of the cluster.
    MemberListRequest = 30 {
        /// Whether to perform a linearizable read. If false, the member returns its local view of the membership.
        linearizable: bool = true,
    }

    /// The response to a MemberListRequest.
    MemberListResponse = 94 {
        /// The response header.
        header: ResponseHeader,
        /// All members of the cluster, sorted by id.
        members: Vec<Member> = Default::default(),
    }

    /// Promotes a learner to a voting member. The learner must have caught up with the leader.
    MemberPromoteRequest = 43 {
        /// The id of the learner to promote.
        id: u64,
    }

    /// The response to a MemberPromoteRequest. It is sent once the responding member has applied the change.
    MemberPromoteResponse = 107 {
        /// The response header. Its revision is always 0.
        header: ResponseHeader,
        /// All members of the cluster, sorted by id.
        members: Vec<Member> = Default::default(),
    }

    /// Permanently removes a member from the cluster. Its id is never reused.
    MemberRemoveRequest = 41 {
        /// The id of the member to remove.
        id: u64,
    }

    /// The response to a MemberRemoveRequest. It is sent once the responding member has applied the change.
    MemberRemoveResponse = 105 {
        /// The response header. Its revision is always 0.
        header: ResponseHeader,
        /// The remaining members, sorted by id.
        members: Vec<Member> = Default::default(),
    }

    /// Updates a member's peer URLs.
    MemberUpdateRequest = 42 {
        /// The id of the member to update.
        id: u64,
        /// The new peer URLs, in the same format as in MemberAddRequest.
        peer_urls: Vec<String>,
    }

    /// The response to a MemberUpdateRequest. It is sent once the responding member has applied the change.
    MemberUpdateResponse = 106 {
        /// The response header. Its revision is always 0.
        header: ResponseHeader,
        /// All members of the cluster, sorted by id.
        members: Vec<Member> = Default::default(),
    }

    /// Transfers leadership to another member. This request must be sent to the leader.
    MoveLeaderRequest = 33 {
        /// The id of the new leader, which must be a voting member other than the current leader.
        target_id: u64,
    }

    /// The response to a MoveLeaderRequest. It is sent once the target member has become the leader.
    MoveLeaderResponse = 97 {
        /// The response header.
        header: ResponseHeader,
    }

    /// Returns the responding member's health verdict, the status of each member's processes, and chart data for the last hour. Does not require a leader.
    OverviewRequest = 60 {
        /// A Unix time in seconds. Only chart data points after this time are returned.
        since: i64 = 0,
    }

    /// The response to an OverviewRequest.
    OverviewResponse = 85 {
        /// The response header.
        header: ResponseHeader,
        /// The overview, as a JSON object. See docs/reference/etcd-compatibility.md for its fields. If authentication is enabled and the caller has not logged in, it contains only the verdict.
        overview: String,
    }

    /// Writes a single key.
    PutRequest = 2 {
        /// The key to write. Must not be empty.
        key: Vec<u8>,
        /// The new value.
        value: Vec<u8> = Default::default(),
        /// The id of the lease to attach the key to, or 0 for no lease.
        lease: i64 = 0,
        /// If true, the response includes the previous key-value pair.
        prev_kv: bool = false,
        /// If true, the key keeps its current value. The key must exist, and `value` must be empty.
        ignore_value: bool = false,
        /// If true, the key keeps its current lease. The key must exist, and `lease` must be 0.
        ignore_lease: bool = false,
    }

    /// The response to a PutRequest.
    PutResponse = 65 {
        /// The response header.
        header: ResponseHeader,
        /// The previous key-value pair, if it was requested and the key existed.
        prev_kv: Option<KeyValue> = Default::default(),
    }

    /// Writes a single key and attaches it to its own lease. See "Puts with a time to live" in the specification.
    PutTTLRequest = 6 {
        /// The key to write. Must not be empty.
        key: Vec<u8>,
        /// The new value.
        value: Vec<u8>,
        /// The requested TTL in seconds, which must be at least 1. A value below the server's minimum TTL is silently raised to that minimum.
        ttl: i64,
        /// If true, the response includes the previous key-value pair.
        prev_kv: bool = false,
        /// If true, the key keeps its current value. The key must exist, and `value` must be empty.
        ignore_value: bool = false,
        /// The id to use for the lease, or 0 to let the server choose one.
        id: i64 = 0,
    }

    /// The response to a PutTTLRequest.
    PutTTLResponse = 70 {
        /// The response header.
        header: ResponseHeader,
        /// The id of the key's lease.
        id: i64,
        /// The TTL that was actually granted, in seconds.
        ttl: i64,
        /// The previous key-value pair, if it was requested and the key existed.
        prev_kv: Option<KeyValue> = Default::default(),
    }

    /// Reads a single key or all keys in the range [key, range_end).
    RangeRequest = 1 {
        /// The key to read, or the first key in the range.
        key: Vec<u8>,
        /// The exclusive end of the range. Leave it empty to select only `key`, or use a single zero byte to select all keys from `key` onward. See "Put and get" in the specification.
        range_end: Vec<u8> = Default::default(),
        /// The maximum number of keys to return. If 0 or negative, there is no limit.
        limit: i64 = 0,
        /// The revision to read at. If 0 or negative, the current revision is used.
        revision: i64 = 0,
        /// The order in which to sort the results. An unknown value fails with `etcdserver: invalid sort option`.
        sort_order: SortOrder = Default::default(),
        /// The field to sort the results by. An unknown value fails with `etcdserver: invalid sort option`.
        sort_target: SortTarget = Default::default(),
        /// If true, the member reads from its local store without contacting a quorum, so the result may be stale.
        serializable: bool = false,
        /// If true, keys are returned without their values.
        keys_only: bool = false,
        /// If true, only `count` is returned.
        count_only: bool = false,
        /// The inclusive lower bound on the mod revision of returned keys, or 0 for no bound.
        min_mod_revision: i64 = 0,
        /// The inclusive upper bound on the mod revision of returned keys, or 0 for no bound.
        max_mod_revision: i64 = 0,
        /// The inclusive lower bound on the create revision of returned keys, or 0 for no bound.
        min_create_revision: i64 = 0,
        /// The inclusive upper bound on the create revision of returned keys, or 0 for no bound.
        max_create_revision: i64 = 0,
    }

    /// The response to a RangeRequest.
    RangeResponse = 64 {
        /// The response header.
        header: ResponseHeader,
        /// The matching key-value pairs. In a PARTIAL frame, this contains the next batch of results.
        kvs: Vec<KeyValue> = Default::default(),
        /// Whether the results were truncated by `limit`.
        more: bool = false,
        /// The total number of keys in the range, regardless of the limit and revision filters.
        count: i64 = 0,
    }

    /// Creates a role.
    RoleAddRequest = 25 {
        /// The role name.
        name: String,
    }

    /// The response to a RoleAddRequest.
    RoleAddResponse = 89 {
        /// The response header.
        header: ResponseHeader,
    }

    /// Deletes a role and revokes it from all users.
    RoleDeleteRequest = 28 {
        /// The role name.
        role: String,
    }

    /// The response to a RoleDeleteRequest.
    RoleDeleteResponse = 92 {
        /// The response header.
        header: ResponseHeader,
    }

    /// Returns the permissions granted to a role.
    RoleGetRequest = 26 {
        /// The role name.
        role: String,
    }

    /// The response to a RoleGetRequest.
    RoleGetResponse = 90 {
        /// The response header.
        header: ResponseHeader,
        /// The role's permissions, sorted by key.
        permissions: Vec<Permission> = Default::default(),
    }

    /// Grants a permission to a role, replacing any existing permission for the same range.
    RoleGrantPermissionRequest = 29 {
        /// The role name.
        name: String,
        /// The permission to grant. Must not be nil.
        permission: Option<Permission> = Default::default(),
    }

    /// The response to a RoleGrantPermissionRequest.
    RoleGrantPermissionResponse = 93 {
        /// The response header.
        header: ResponseHeader,
    }

    /// Lists the names of all roles.
    RoleListRequest = 27 {
    }

    /// The response to a RoleListRequest.
    RoleListResponse = 91 {
        /// The response header.
        header: ResponseHeader,
        /// The role names, in sorted order.
        roles: Vec<String> = Default::default(),
    }

    /// Revokes a permission from a role. The range must exactly match the one that was granted.
    RoleRevokePermissionRequest = 55 {
        /// The role name.
        role: String,
        /// The key that was specified when the permission was granted.
        key: Vec<u8>,
        /// The range end that was specified when the permission was granted.
        range_end: Vec<u8> = Default::default(),
    }

    /// The response to a RoleRevokePermissionRequest.
    RoleRevokePermissionResponse = 119 {
        /// The response header.
        header: ResponseHeader,
    }

    /// Searches for keys that contain a substring, omitting keys that the caller is not permitted to read.
    SearchRequest = 58 {
        /// The prefix to search under, or empty for the entire keyspace.
        prefix: Vec<u8> = Default::default(),
        /// The substring to search for, up to 1,024 bytes long. It can appear anywhere in the key after the prefix.
        contains: Vec<u8> = Default::default(),
        /// If true, the results include deleted keys that have not been compacted yet.
        deleted: bool = false,
        /// The `next` value from the previous page.
        start: Vec<u8> = Default::default(),
        /// The maximum number of results per page, up to 500. If 0, the default of 100 is used.
        limit: i64 = 0,
        /// The revision to read at. If 0, each key is read in whatever state it is in when the search reaches it.
        revision: i64 = 0,
        /// If true, the member reads from its local store, so the result may be stale.
        serializable: bool = false,
    }

    /// The response to a SearchRequest. A page can have no results even if more pages follow.
    SearchResponse = 80 {
        /// The response header.
        header: ResponseHeader,
        /// The matching keys, sorted by their first 470 bytes.
        keys: Vec<FoundKey> = Default::default(),
        /// The number of keys that were scanned to produce this page.
        searched: i64 = 0,
        /// An opaque cursor (not a key) to pass as `start` for the next page, or empty if this is the last page.
        next: Vec<u8> = Default::default(),
        /// The estimated number of live keys that remain to be scanned on later pages.
        keys_left: i64 = 0,
    }

    /// Returns the key count and size of each child of a prefix, counting only keys that the caller is permitted to read.
    SizesRequest = 57 {
        /// The prefix to measure, or empty for the entire keyspace.
        prefix: Vec<u8> = Default::default(),
        /// The separator between levels, up to 8 bytes long. Keys that contain the separator after the prefix are grouped under a longer prefix. If empty, each key is a separate child.
        separator: Vec<u8> = Default::default(),
        /// The `next` value from the previous page.
        start: Vec<u8> = Default::default(),
        /// A size threshold in bytes. Only children whose live data and history together exceed it are listed.
        larger_than: i64 = 0,
        /// If true, the member reads from its local store, so the result may be stale.
        serializable: bool = false,
    }

    /// The response to a SizesRequest. Sum the results from all pages to get the overall totals.
    SizesResponse = 79 {
        /// The response header.
        header: ResponseHeader,
        /// The totals for all children covered by this page, including those that are not listed.
        total: ChildSize,
        /// The children, in key order. The first and last are listed regardless of size, because they may continue on other pages.
        children: Vec<ChildSize> = Default::default(),
        /// The number of children covered by this page, including those that are not listed.
        child_count: i64 = 0,
        /// An opaque cursor (not a key) to pass as `start` for the next page, or empty if this is the last page.
        next: Vec<u8> = Default::default(),
        /// The estimated number of live keys that remain to be scanned on later pages.
        keys_left: i64 = 0,
    }

    /// Reads one part of a snapshot of the responding member's store. The first request uses id 0 to create the snapshot, and the server responds once it has copied its store. Each subsequent request specifies the snapshot id and the number of bytes read so far. All requests must be sent to the same member. When concatenated, the parts form an etcd snapshot file, which is a bbolt database followed by its 32-byte SHA-256 hash. The snapshot is discarded if it is not read for 60 s, or if a request has an offset outside the file. A new session may continue the download, unless the server has needed the room for another snapshot.
    SnapshotReadRequest = 47 {
        /// The snapshot id, or 0 to create a new snapshot.
        id: i64 = 0,
        /// The number of bytes read so far.
        offset: i64 = 0,
    }

    /// The response to a SnapshotReadRequest. The server discards the snapshot after sending its last part.
    SnapshotReadResponse = 111 {
        /// The response header.
        header: ResponseHeader,
        /// The snapshot id to use in subsequent requests.
        id: i64,
        /// The total size of the snapshot file in bytes, including the trailing SHA-256 hash.
        total_bytes: i64,
        /// Up to 256 KiB of snapshot data, starting at the requested offset.
        blob: Vec<u8>,
        /// The snapshot's storage version, expressed as an etcd version number.
        version: String = Default::default(),
    }

    /// Returns the status of the responding member. Does not require a leader.
    StatusRequest = 31 {
    }

    /// The response to a StatusRequest.
    StatusResponse = 95 {
        /// The response header.
        header: ResponseHeader,
        /// The server version.
        version: String,
        /// The size of the LMDB file, in bytes.
        db_size: i64,
        /// The leader's member id, or 0 if there is no known leader.
        leader: u64,
        /// The member's Raft commit index.
        raft_index: i64,
        /// The member's current Raft term.
        raft_term: i64,
        /// The index of the last log entry that the member has applied.
        raft_applied_index: i64,
        /// The member's current errors: `etcdserver: no leader` if there is no leader, and an entry such as `memberID:7 alarm:CORRUPT ` for each active alarm.
        errors: Vec<String> = Default::default(),
        /// The total size of the database pages in use, in bytes.
        db_size_in_use: i64 = 0,
        /// Whether the member is a learner (a non-voting member).
        is_learner: bool = false,
        /// The storage schema version.
        storage_version: String = Default::default(),
        /// The storage quota in bytes, or 0 if there is no quota.
        db_size_quota: i64 = 0,
    }

    /// Reports which clients have used the cluster in the last minute. Restricted to administrators. Does not require a leader.
    TopRequest = 56 {
    }

    /// The response to a TopRequest.
    TopResponse = 83 {
        /// The response header.
        header: ResponseHeader,
        /// The traffic statistics, as a JSON object. See docs/monitoring.md for its fields.
        top: String,
    }

    /// Atomically evaluates a list of conditions and executes one of two lists of operations, depending on the result.
    TxnRequest = 4 {
        /// The conditions that must all be true for `success` to run. They are evaluated before any operation is executed.
        compare: Vec<Compare> = Default::default(),
        /// The operations to execute if all conditions are true. Each is encoded as a tagged message.
        success: Vec<Operation> = Default::default(),
        /// The operations to execute if any condition is false.
        failure: Vec<Operation> = Default::default(),
    }

    /// The response to a TxnRequest. It contains one response for each operation in the branch that was executed.
    TxnResponse = 67 {
        /// The response header.
        header: ResponseHeader,
        /// Whether all conditions were true.
        succeeded: bool = false,
        /// The responses to the executed operations, in order. Each is encoded as a tagged message.
        responses: Vec<OperationResult> = Default::default(),
    }

    /// Creates a user.
    UserAddRequest = 48 {
        /// The user name.
        name: String,
        /// The password, in plaintext. Must be at most 72 bytes long.
        password: String = Default::default(),
        /// If true, the user has no password and must authenticate with a certificate or CURVE key.
        no_password: bool = false,
        /// Ignored. The server hashes the password itself.
        password_hash: Vec<u8> = Default::default(),
    }

    /// The response to a UserAddRequest.
    UserAddResponse = 112 {
        /// The response header.
        header: ResponseHeader,
    }

    /// Changes a user's password and invalidates the user's existing tokens.
    UserChangePasswordRequest = 52 {
        /// The user name.
        name: String,
        /// The new password, in plaintext. Must be at most 72 bytes long.
        password: String = Default::default(),
        /// A bcrypt hash of the new password. Used only if `password` is empty.
        password_hash: Vec<u8> = Default::default(),
    }

    /// The response to a UserChangePasswordRequest.
    UserChangePasswordResponse = 116 {
        /// The response header.
        header: ResponseHeader,
    }

    /// Deletes a user.
    UserDeleteRequest = 51 {
        /// The user name.
        name: String,
    }

    /// The response to a UserDeleteRequest.
    UserDeleteResponse = 115 {
        /// The response header.
        header: ResponseHeader,
    }

    /// Returns the roles granted to a user.
    UserGetRequest = 49 {
        /// The user name.
        name: String,
    }

    /// The response to a UserGetRequest.
    UserGetResponse = 113 {
        /// The response header.
        header: ResponseHeader,
        /// The names of the user's roles, in sorted order.
        roles: Vec<String> = Default::default(),
    }

    /// Grants a role to a user.
    UserGrantRoleRequest = 53 {
        /// The user name.
        user: String,
        /// The role name.
        role: String,
    }

    /// The response to a UserGrantRoleRequest.
    UserGrantRoleResponse = 117 {
        /// The response header.
        header: ResponseHeader,
    }

    /// Lists the names of all users.
    UserListRequest = 50 {
    }

    /// The response to a UserListRequest.
    UserListResponse = 114 {
        /// The response header.
        header: ResponseHeader,
        /// The user names, in sorted order.
        users: Vec<String> = Default::default(),
    }

    /// Revokes a role from a user.
    UserRevokeRoleRequest = 54 {
        /// The user name.
        name: String,
        /// The role name.
        role: String,
    }

    /// The response to a UserRevokeRoleRequest.
    UserRevokeRoleResponse = 118 {
        /// The response header.
        header: ResponseHeader,
    }

    /// Cancels a watcher. As in etcd, the request is ignored if the watcher does not exist.
    WatchCancelRequest = 21 {
        /// The id of the watch stream. Must match the frame's request id.
        stream_id: u64,
        /// The id of the watcher to cancel. Unknown ids are ignored.
        watch_id: i64,
    }

    /// Closes a watch stream and cancels all of its watchers. No further messages are sent on the stream.
    WatchCloseRequest = 24 {
        /// The id of the watch stream. Must match the frame's request id.
        stream_id: u64,
    }

    /// Adds a watcher to a stream. If this is the first request on the stream, it also opens the stream.
    WatchCreateRequest = 20 {
        /// The id of the watch stream. Must match the frame's request id.
        stream_id: u64,
        /// The key to watch, or the first key in the range. If empty, the range starts at the lowest possible key.
        key: Vec<u8>,
        /// The exclusive end of the range, with the same conventions as in RangeRequest.
        range_end: Vec<u8> = Default::default(),
        /// The revision to start watching from, or 0 to start at the next revision.
        start_revision: i64 = 0,
        /// If true, the server sends progress notifications even when there are no events.
        progress_notify: bool = false,
        /// The event types to filter out.
        filters: Vec<WatchFilter> = Default::default(),
        /// If true, each event includes the previous key-value pair.
        prev_kv: bool = false,
        /// The id to use for the watcher, or 0 to let the server choose one.
        watch_id: i64 = 0,
        /// If true, the server may split large responses into fragments.
        fragment: bool = false,
        /// If true, the stream is closed when the member has no leader. See "Without a leader" in the specification.
        need_leader: bool = false,
    }

    /// Grants the server additional flow-control credit on a watch stream. See "Watch and resume" in the specification for a stream's initial credit.
    WatchCredit = 23 {
        /// The id of the watch stream. Must match the frame's request id.
        stream_id: u64,
        /// The number of additional `WatchResponse` messages that the server may send.
        messages: i64,
        /// The number of additional bytes that the server may send, counting only message bodies.
        bytes: i64,
    }

    /// Requests a progress notification for an entire watch stream.
    WatchProgressRequest = 22 {
        /// The id of the watch stream. Must match the frame's request id.
        stream_id: u64,
    }

    /// The message that the server uses for all events and notifications on a watch stream.
    WatchResponse = 84 {
        /// The response header.
        header: ResponseHeader,
        /// The message's sequence number within the stream, starting at 1. A gap means that messages were lost, in which case the client should reconnect and resume each watcher by revision. See "Watch and resume" in the specification.
        sequence: i64,
        /// The id of the watcher. It is -1 in a progress notification for the entire stream, and in the response to a rejected create request.
        watch_id: i64,
        /// Whether this is the first response for a new watcher.
        created: bool = false,
        /// Whether this is the final response for the watcher. If `created` is also set, the create request was rejected.
        canceled: bool = false,
        /// If nonzero, the history that the watcher needs has been compacted. A new watcher can start from this revision.
        compact_revision: i64 = 0,
        /// The reason the watcher was canceled. See "Watchers" in the specification.
        cancel_reason: String = Default::default(),
        /// Whether more fragments of the same revision will follow.
        fragment: bool = false,
        /// The events, in revision order.
        events: Vec<Event> = Default::default(),
    }

    /// Accepts a session and specifies the limits that the client must observe.
    Welcome = 121 {
        /// The minor protocol version for this session, which is the highest version that both sides support.
        minor: i64,
        /// The optional features that the server supports.
        features: Vec<String>,
        /// The cluster id, an unsigned 64-bit integer.
        cluster_id: u64,
        /// The id of the responding member, an unsigned 64-bit integer.
        member_id: u64,
        /// The human-readable name of the responding member.
        member_name: String,
        /// The session id, for use in logs. It is unique within the gateway.
        session_id: i64,
        /// The server version, such as `0.1.0`.
        server_version: String,
        /// The maximum size of a REQ body, in bytes.
        request_bytes_max: i64,
        /// The maximum number of operations in a transaction.
        txn_ops_max: i64,
        /// The maximum number of requests that the client may have in flight.
        requests_inflight_max: i64,
        /// How long either side waits without receiving anything before it sends a PING, in milliseconds.
        ping_interval_ms: i64,
        /// How long either side waits without receiving anything before it abandons the session, in milliseconds.
        dead_after_ms: i64,
        /// An opaque value of up to 64 bytes that identifies this session in a FenceRequest. Empty if the session's writes cannot be fenced.
        fence_secret: Vec<u8> = Default::default(),
    }
}

requests! {
    RangeRequest => RangeResponse, |_| true;
    PutRequest => PutResponse, |_| false;
    PutTTLRequest => PutTTLResponse, |_| false;
    DeleteRangeRequest => DeleteRangeResponse, |_| false;
    TxnRequest => TxnResponse, Self::is_read_only;
    CompactionRequest => CompactionResponse, |_| false;
    LeaseGrantRequest => LeaseGrantResponse, |_| false;
    LeaseRevokeRequest => LeaseRevokeResponse, |_| false;
    LeaseKeepAliveRequest => LeaseKeepAliveResponse, |_| true;
    LeaseTimeToLiveRequest => LeaseTimeToLiveResponse, |_| true;
    LeaseLeasesRequest => LeaseLeasesResponse, |_| true;
    MemberListRequest => MemberListResponse, |_| true;
    StatusRequest => StatusResponse, |_| true;
    HashKVRequest => HashKVResponse, |_| true;
    MoveLeaderRequest => MoveLeaderResponse, |_| false;
    AlarmRequest => AlarmResponse, |_| true;
    MemberAddRequest => MemberAddResponse, |_| false;
    MemberRemoveRequest => MemberRemoveResponse, |_| false;
    MemberUpdateRequest => MemberUpdateResponse, |_| false;
    MemberPromoteRequest => MemberPromoteResponse, |_| false;
    DowngradeRequest => DowngradeResponse, |_| false;
    DefragmentRequest => DefragmentResponse, |_| false;
    SnapshotReadRequest => SnapshotReadResponse, |_| false;
    AuthEnableRequest => AuthEnableResponse, |_| true;
    AuthDisableRequest => AuthDisableResponse, |_| true;
    UserAddRequest => UserAddResponse, |_| false;
    UserDeleteRequest => UserDeleteResponse, |_| false;
    UserChangePasswordRequest => UserChangePasswordResponse, |_| false;
    UserGrantRoleRequest => UserGrantRoleResponse, |_| false;
    UserRevokeRoleRequest => UserRevokeRoleResponse, |_| false;
    RoleAddRequest => RoleAddResponse, |_| false;
    RoleDeleteRequest => RoleDeleteResponse, |_| false;
    RoleGrantPermissionRequest => RoleGrantPermissionResponse, |_| false;
    RoleRevokePermissionRequest => RoleRevokePermissionResponse, |_| false;
    AuthStatusRequest => AuthStatusResponse, |_| true;
    AuthenticateRequest => AuthenticateResponse, |_| true;
    UserGetRequest => UserGetResponse, |_| true;
    UserListRequest => UserListResponse, |_| true;
    RoleGetRequest => RoleGetResponse, |_| true;
    RoleListRequest => RoleListResponse, |_| true;
    LimitSetRequest => LimitSetResponse, |_| false;
    LimitListRequest => LimitListResponse, |_| false;
    TopRequest => TopResponse, |_| true;
    HealthRequest => HealthResponse, |_| true;
    FenceRequest => FenceResponse, |_| true;
    OverviewRequest => OverviewResponse, |_| true;
    ChildrenRequest => ChildrenResponse, |_| true;
    HistoryRequest => HistoryResponse, |_| true;
    LeasePageRequest => LeasePageResponse, |_| true;
    SizesRequest => SizesResponse, |_| true;
    SearchRequest => SearchResponse, |_| true;
}

catalogue! {
    EmptyKey = 1, "etcdserver: key is not provided",
    KeyNotFound = 2, "etcdserver: key not found",
    ValueProvided = 3, "etcdserver: value is provided",
    LeaseProvided = 4, "etcdserver: lease is provided",
    TooManyOps = 5, "etcdserver: too many operations in txn request",
    DuplicateKey = 6, "etcdserver: duplicate key given in txn request",
    InvalidClientAPIVersion = 7, "etcdserver: invalid client api version",
    InvalidSortOption = 8, "etcdserver: invalid sort option",
    Compacted = 9, "etcdserver: mvcc: required revision has been compacted",
    FutureRev = 10, "etcdserver: mvcc: required revision is a future revision",
    NoSpace = 11, "etcdserver: mvcc: database space exceeded",
    LeaseNotFound = 12, "etcdserver: requested lease not found",
    LeaseExist = 13, "etcdserver: lease already exists",
    LeaseTTLTooLarge = 14, "etcdserver: too large lease TTL",
    WatchCanceled = 15, "etcdserver: watch canceled",
    MemberExist = 16, "etcdserver: member ID already exist",
    PeerURLExist = 17, "etcdserver: Peer URLs already exists",
    MemberNotEnoughStarted = 18, "etcdserver: re-configuration failed due to not enough started members",
    MemberBadURLs = 19, "etcdserver: given member URLs are invalid",
    MemberNotFound = 20, "etcdserver: member not found",
    MemberNotLearner = 21, "etcdserver: can only promote a learner member",
    LearnerNotReady = 22, "etcdserver: can only promote a learner member which is in sync with leader",
    TooManyLearners = 23, "etcdserver: too many learner members in cluster",
    ClusterIDMismatch = 24, "etcdserver: cluster ID mismatch",
    RequestTooLarge = 25, "etcdserver: request is too large",
    RequestTooManyRequests = 26, "etcdserver: too many requests",
    RootUserNotExist = 27, "etcdserver: root user does not exist",
    RootRoleNotExist = 28, "etcdserver: root user does not have root role",
    UserAlreadyExist = 29, "etcdserver: user name already exists",
    UserEmpty = 30, "etcdserver: user name is empty",
    UserNotFound = 31, "etcdserver: user name not found",
    RoleAlreadyExist = 32, "etcdserver: role name already exists",
    RoleNotFound = 33, "etcdserver: role name not found",
    RoleEmpty = 34, "etcdserver: role name is empty",
    AuthFailed = 35, "etcdserver: authentication failed, invalid user ID or password",
    PermissionNotGiven = 36, "etcdserver: permission not given",
    PermissionDenied = 37, "etcdserver: permission denied",
    RoleNotGranted = 38, "etcdserver: role is not granted to the user",
    PermissionNotGranted = 39, "etcdserver: permission is not granted to the role",
    AuthNotEnabled = 40, "etcdserver: authentication is not enabled",
    InvalidAuthToken = 41, "etcdserver: invalid auth token",
    InvalidAuthMgmt = 42, "etcdserver: invalid auth management",
    AuthOldRevision = 43, "etcdserver: revision of auth store is old",
    NoLeader = 44, "etcdserver: no leader",
    NotLeader = 45, "etcdserver: not leader",
    LeaderChanged = 46, "etcdserver: leader changed",
    NotCapable = 47, "etcdserver: not capable",
    Stopped = 48, "etcdserver: server stopped",
    Timeout = 49, "etcdserver: request timed out",
    TimeoutDueToLeaderFail = 50, "etcdserver: request timed out, possibly due to previous leader failure",
    TimeoutDueToConnectionLost = 51, "etcdserver: request timed out, possibly due to connection lost",
    TimeoutWaitAppliedIndex = 52, "etcdserver: request timed out, waiting for the applied index took too long",
    Unhealthy = 53, "etcdserver: unhealthy cluster",
    Corrupt = 54, "etcdserver: corrupt cluster",
    NotSupportedForLearner = 55, "etcdserver: rpc not supported for learner",
    BadLeaderTransferee = 56, "etcdserver: bad leader transferee",
    WrongDowngradeVersionFormat = 57, "etcdserver: wrong downgrade target version format",
    InvalidDowngradeTargetVersion = 58, "etcdserver: invalid downgrade target version",
    ClusterVersionUnavailable = 59, "etcdserver: cluster version not found during downgrade",
    DowngradeInProcess = 60, "etcdserver: cluster has a downgrade job in progress",
    NoInflightDowngrade = 61, "etcdserver: no inflight downgrade job",
    Canceled = 62, "etcdserver: request canceled",
    DeadlineExceeded = 63, "etcdserver: context deadline exceeded",
    TimeoutLeaderTransfer = 64, "etcdserver: request timed out, leader transfer took too long",
    UnknownMethod = 65, "etcdserver: unknown method",
    NotPrimaryLessor = 66, "not a primary lessor",
    WatcherRangeEmpty = 67, "mvcc: watcher range is empty",
    WatcherDuplicateID = 68, "mvcc: duplicate watch ID provided on the WatchStream",
    ElectionNoLeader = 69, "election: no leader",
    ElectionNotLeader = 70, "election: not leader",
    MutexSessionExpired = 71, "mutex: session is expired",
    LeaderFieldMissing = 72, "\"leader\" field must be provided",
    WaitedForLeader = 73, "context deadline exceeded",
    PasswordTooLong = 74, "bcrypt: password length exceeds 72 bytes",
    TokensVerifyOnly = 75, "auth: token signing attempted with verify-only key",
    UnknownError = 100, "zetcd: unknown error",
    BadFrame = 101, "zetcd: malformed frame",
    UnknownMessage = 102, "zetcd: unknown message",
    UnsupportedVersion = 103, "zetcd: unsupported protocol version",
    SessionExpired = 104, "zetcd: session expired",
    UnknownOutcome = 105, "etcdserver: request timed out",
    NotImplementedYet = 106, "zetcd: not implemented",
    TxnTooDeep = 109, "zetcd: transaction is nested too deep",
    InvalidArgument = 110, "zetcd: invalid argument",
    TooManySessions = 114, "zetcd: too many sessions",
    TooManyWatches = 115, "zetcd: too many watches in this session",
    DefragmentFailed = 140, "zetcd: the store could not be defragmented",
    CorruptSnapshot = 141, "zetcd: a snapshot file is damaged",
    SnapshotUnavailable = 142, "zetcd: no snapshot could be made",
    PasswordTooShort = 143, "zetcd: the password is too short",
    Fenced = 165, "zetcd: the write was fenced",
    LimitReached = 170, "zetcd: limit reached",
    RateLimited = 171, "zetcd: too many requests a second",
    IsStandby = 190, "zetcd: this cluster is a standby: it serves only serializable reads and watches",
    HeldForCutover = 191, "zetcd: this cluster is held for a cutover",
    UnfitTransferee = 192, "zetcd: the member cannot take over as leader",
    KeyHidden = 193, "zetcd: a key is hidden after a recovery",
}
