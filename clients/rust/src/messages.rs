//! Every message, enumeration and error of the protocol.
//!
//! Made from `protocol/schema.json` by `ZETCD_WRITE=1 cargo test --test schema`: do not edit.

use crate::codec::Operand;
use crate::describe::{enumeration, messages, one_of, parts, requests};
use crate::error::catalogue;

enumeration! {
    /// What to do with alarms.
    AlarmAction {
        Get = 0,
        Activate = 1,
        Deactivate = 2,
    }
}

enumeration! {
    /// What is wrong with a member. While an alarm of any member is on, all members refuse what it forbids.
    AlarmType {
        None = 0,
        NoSpace = 1,
        Corrupt = 2,
    }
}

enumeration! {
    /// Relation that a compare asks for.
    CompareResult {
        Equal = 0,
        Greater = 1,
        Less = 2,
        NotEqual = 3,
    }
}

enumeration! {
    /// Field that a compare looks at.
    CompareTarget {
        Version = 0,
        Create = 1,
        Mod = 2,
        Value = 3,
        Lease = 4,
    }
}

enumeration! {
    /// What to do about a downgrade.
    DowngradeAction {
        Validate = 0,
        Enable = 1,
        Cancel = 2,
    }
}

enumeration! {
    /// What happened to a key.
    EventType {
        Put = 0,
        Delete = 1,
    }
}

enumeration! {
    /// What a permission allows.
    PermissionType {
        Read = 0,
        Write = 1,
        ReadWrite = 2,
    }
}

enumeration! {
    /// Order of a range; NONE with a target other than KEY behaves as ASCEND.
    SortOrder {
        None = 0,
        Ascend = 1,
        Descend = 2,
    }
}

enumeration! {
    /// Field that a range is sorted by.
    SortTarget {
        Key = 0,
        Version = 1,
        Create = 2,
        Mod = 3,
        Value = 4,
    }
}

enumeration! {
    /// Events that a watcher does not want.
    WatchFilter {
        NoPut = 0,
        NoDelete = 1,
    }
}

parts! {
    /// An alarm that is on.
    AlarmMember {
        /// 0 = it is not known which member.
        member_id: u64,
        /// What is wrong.
        alarm: AlarmType,
    }

    /// A key, or a prefix that ends with the separator.
    Child {
        /// The whole key or prefix.
        key: Vec<u8>,
        /// Keys with this prefix, at most 100; 0 = it is a key.
        count: i64 = 0,
        /// Counting stopped early, so there may be more.
        is_partial: bool = false,
    }

    /// What a key takes, or all keys with a prefix. Bytes are those of keys and values.
    ChildSize {
        /// The key or the prefix. A name of more than 470 bytes is cut there, and becomes a prefix.
        key: Vec<u8>,
        /// It stands for all keys that begin with it.
        is_prefix: bool = false,
        /// Live keys.
        keys: i64 = 0,
        /// Of their newest revisions.
        live_bytes: i64 = 0,
        /// Earlier values and deletions that no compaction has removed yet.
        old_revisions: i64 = 0,
        /// Of those.
        history_bytes: i64 = 0,
    }

    /// One condition of a transaction.
    Compare {
        /// Relation between the key's field (left) and `operand` (right).
        result: CompareResult,
        /// Field to compare.
        target: CompareTarget,
        /// Not empty.
        key: Vec<u8>,
        /// `bin` for VALUE, an integer for every other target.
        operand: Operand = Default::default(),
        /// The condition must hold for every key in the range.
        range_end: Vec<u8> = Default::default(),
    }

    /// One change of one key; a DELETE's kv has only key and mod_revision.
    Event {
        /// What happened.
        kind: EventType,
        /// The key after it; a DELETE has only `key` and `mod_revision`.
        kv: KeyValue,
        /// The key before it, if asked for and still known.
        prev_kv: Option<KeyValue> = Default::default(),
    }

    /// A key that a search has found.
    FoundKey {
        /// The whole key.
        key: Vec<u8>,
        /// Of its last change.
        revision: i64 = 0,
        /// That change deleted it.
        is_deleted: bool = false,
    }

    /// A put or a deletion of a key, without the value.
    KeyChange {
        /// Of the change.
        revision: i64,
        /// 1 = the put created the key; 0 = a deletion.
        version: i64 = 0,
        /// Size of the value.
        value_bytes: i64 = 0,
        /// 0 = none.
        lease: i64 = 0,
        /// The serving member applied it no earlier, in seconds since 1970; 0 = not known.
        earliest: i64 = 0,
        /// The serving member applied it no later; 0 = not known.
        latest: i64 = 0,
    }

    /// A key at some revision.
    KeyValue {
        /// Any bytes, not empty.
        key: Vec<u8>,
        /// Revision of the put that created the key.
        create_revision: i64 = 0,
        /// Revision of the last change.
        mod_revision: i64 = 0,
        /// Number of puts since creation, from 1; 0 in a tombstone.
        version: i64 = 0,
        /// Any bytes.
        value: Vec<u8> = Default::default(),
        /// Lease the key is attached to; 0 = none.
        lease: i64 = 0,
    }

    /// How much one user may use, or everybody together below a prefix. Either `user` or `prefix` is given; 0 means no limit.
    Limit {
        /// Name of the user.
        user: String = Default::default(),
        /// What keys begin with; at most 470 bytes.
        prefix: Vec<u8> = Default::default(),
        /// Requests a second, at each gateway.
        requests: i64 = 0,
        /// Open watchers, at each gateway.
        watches: i64 = 0,
        /// Leases that the user was granted and that still exist; not for a prefix.
        leases: i64 = 0,
        /// Keys below the prefix, or in the ranges that the roles of the user may write.
        keys: i64 = 0,
        /// Bytes of these keys and their newest values.
        stored_bytes: i64 = 0,
        /// Bytes that puts may write a second, at each gateway.
        write_rate: i64 = 0,
        /// Keys that one request of the user may visit; not for a prefix.
        request_keys: i64 = 0,
        /// Bytes of keys and values in one response to the user; not for a prefix.
        response_bytes: i64 = 0,
        /// Open connections of the user, at each gateway; not for a prefix.
        connections: i64 = 0,
    }

    /// A limit, and how much of it is used.
    LimitUse {
        /// The limit.
        limit: Limit,
        /// Leases of the user, if they have a limit.
        leases: i64 = 0,
        /// Keys that count for the limit, if keys or bytes have a limit.
        keys: i64 = 0,
        /// Their bytes.
        stored_bytes: i64 = 0,
        /// False: what was there before the limit is still being counted.
        is_counted: bool = true,
    }

    /// A lease and its first keys.
    ListedLease {
        /// Of the lease.
        id: i64,
        /// Seconds.
        granted_ttl: i64 = 0,
        /// Its keys that the caller may read, at most 100.
        count: i64 = 0,
        /// Counting stopped early, so there may be more.
        is_partial: bool = false,
        /// The first of them.
        keys: Vec<Vec<u8>> = Default::default(),
    }

    /// One member of the cluster, as etcd's Member; stored by apply, and the context of a ConfChange.
    Member {
        /// Unsigned 64 bits.
        id: u64,
        /// Empty until the member has started once.
        name: String = Default::default(),
        /// Where other members reach it.
        peer_urls: Vec<String> = Default::default(),
        /// URLs of the etcd API.
        client_urls: Vec<String> = Default::default(),
        /// It does not vote.
        is_learner: bool = false,
        /// URLs of the native protocol.
        native_urls: Vec<String> = Default::default(),
    }

    /// Allows to read or write one key or a range.
    Permission {
        /// What is allowed.
        kind: PermissionType,
        /// First key; must not be empty.
        key: Vec<u8>,
        /// As in RangeRequest.
        range_end: Vec<u8> = Default::default(),
    }

    /// Where the store stood. The cluster id and the member id are those of the session's WELCOME.
    ResponseHeader {
        /// Current revision, or that of the change.
        revision: i64,
        /// Raft term of the serving member.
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
    /// Lists the alarms that are on, or turns one on or off for the whole cluster.
    AlarmRequest = 35 {
        /// What to do.
        action: AlarmAction = Default::default(),
        /// Member that the alarm concerns, 0 = not known which; not looked at by get.
        member_id: u64 = 0,
        /// To list: NONE means all.
        alarm: AlarmType = Default::default(),
    }

    /// Answers AlarmRequest: the alarms asked for, or the one that was changed, if it was.
    AlarmResponse = 98 {
        /// Where the store stood.
        header: ResponseHeader,
        /// Sorted by alarm, then member.
        alarms: Vec<AlarmMember> = Default::default(),
    }

    /// Turns authentication off. Every token becomes void.
    AuthDisableRequest = 37 {
    }

    /// Answers AuthDisableRequest.
    AuthDisableResponse = 101 {
        /// Where the store stood.
        header: ResponseHeader,
    }

    /// Turns authentication on. There must be a user `root` with the role `root`.
    AuthEnableRequest = 36 {
        /// Void: the server makes the key that signs tokens.
        token_key: Vec<u8> = Default::default(),
    }

    /// Answers AuthEnableRequest.
    AuthEnableResponse = 100 {
        /// Where the store stood.
        header: ResponseHeader,
    }

    /// Asks whether authentication is on.
    AuthStatusRequest = 38 {
    }

    /// Answers AuthStatusRequest.
    AuthStatusResponse = 102 {
        /// Where the store stood.
        header: ResponseHeader,
        /// Whether authentication is on.
        is_enabled: bool = false,
        /// Raised by each change of users, roles and permissions.
        auth_revision: i64 = 0,
    }

    /// Logs the session in: from the answer on it is the user's. A later one changes the user.
    AuthenticateRequest = 39 {
        /// Name of the user.
        name: String,
        /// Unencrypted; see 12.
        password: String = Default::default(),
    }

    /// Answers AuthenticateRequest.
    AuthenticateResponse = 103 {
        /// Where the store stood.
        header: ResponseHeader,
        /// May go into the HELLO of other sessions.
        token: String = Default::default(),
    }

    /// Asks for one level of the keys below a prefix, as far as the caller may read them. Since zetcd 0.3.0.
    ChildrenRequest = 61 {
        /// Empty = all keys.
        prefix: Vec<u8> = Default::default(),
        /// At most 8 bytes. Keys that have it behind the prefix are listed as one longer prefix; empty = every key is listed.
        separator: Vec<u8> = Default::default(),
        /// Only keys that have this right behind the prefix.
        beginning: Vec<u8> = Default::default(),
        /// `next` of the previous page.
        start: Vec<u8> = Default::default(),
        /// At most 500; 0 = 100.
        limit: i64 = 0,
        /// 0 = current.
        revision: i64 = 0,
        /// Answer from this member's store, which may be old.
        serializable: bool = false,
    }

    /// Answers ChildrenRequest.
    ChildrenResponse = 86 {
        /// Where the store stood.
        header: ResponseHeader,
        /// In the order of the keys.
        children: Vec<Child> = Default::default(),
        /// Where the next page starts; empty = this is the last one. A page that is not the last may be empty.
        next: Vec<u8> = Default::default(),
    }

    /// Opens a session.
    ClientHello = 120 {
        /// Minor versions the client speaks, ascending.
        minors: Vec<i64> = vec![0],
        /// Features the client would like to use; unknown ones are ignored.
        features: Vec<String> = Default::default(),
        /// Free text for logs, for example `mytool/1.0`; the server keeps 100 characters.
        client: String = Default::default(),
        /// Authentication token; empty = none.
        token: String = Default::default(),
    }

    /// Drops the history before revision.
    CompactionRequest = 5 {
        /// Becomes the oldest readable revision.
        revision: i64,
        /// Wait until the removal is done.
        physical: bool = false,
    }

    /// Answers CompactionRequest.
    CompactionResponse = 68 {
        /// Where the store stood.
        header: ResponseHeader,
    }

    /// Gives the free pages of the serving member's store back to its file system, while it serves. The server sets no deadline; a client that gives up does not stop it.
    DefragmentRequest = 46 {
    }

    /// Answers DefragmentRequest once it is done.
    DefragmentResponse = 110 {
        /// Where the store stood.
        header: ResponseHeader,
    }

    /// Deletes a key or a range.
    DeleteRangeRequest = 3 {
        /// First key of the range.
        key: Vec<u8>,
        /// As in RangeRequest.
        range_end: Vec<u8> = Default::default(),
        /// Return what the keys held.
        prev_kv: bool = false,
    }

    /// Answers DeleteRangeRequest.
    DeleteRangeResponse = 66 {
        /// Where the store stood.
        header: ResponseHeader,
        /// Number of keys deleted; 0 makes no revision.
        deleted: i64 = 0,
        /// Only if asked for.
        prev_kvs: Vec<KeyValue> = Default::default(),
    }

    /// Prepares the way back to the previous release, or ends that. Since zetcd 0.4.0.
    DowngradeRequest = 44 {
        /// What to do.
        action: DowngradeAction = Default::default(),
        /// The previous release of zetcd, such as 0.3; CANCEL needs none.
        version: String = Default::default(),
    }

    /// Answers DowngradeRequest; the verdict says when the members are ready.
    DowngradeResponse = 108 {
        /// Where the store stood.
        header: ResponseHeader,
        /// The members prepare, or have prepared, the way back.
        is_enabled: bool = false,
    }

    /// Why a request failed; also the result of a failed request inside the node.
    ErrorBody = 122 {
        /// Number of the error catalogue; 0 = not in it.
        number: i64,
        /// gRPC status code.
        code: i64,
        /// etcd's exact text.
        text: String,
        /// Retry class; overrides the catalogue's.
        retry: i64,
        /// For people and logs: which field, which limit. Not stable.
        detail: String = Default::default(),
    }

    /// Keeps the writes of a session, up to a request id, from being executed from now on. Since zetcd 0.3.0.
    FenceRequest = 18 {
        /// From the WELCOME of the session that sent the writes.
        fence_secret: Vec<u8>,
        /// Writes with this request id or a lower one are fenced.
        last_id: u64,
        /// Not 0: asks which writes from this id to `last_id` were executed.
        first_id: u64 = 0,
        /// With `first_id`: a header revision that the session had received before it sent that request; 0 = none.
        revision: i64 = 0,
    }

    /// Answers FenceRequest: each of these writes was executed before, or never will be.
    FenceResponse = 82 {
        /// Where the store stood.
        header: ResponseHeader,
        /// `executed` is complete. False if it was not asked for, or if the member does not remember that far back.
        is_known: bool = false,
        /// Ids of the writes that were executed without an error, ascending.
        executed: Vec<u64> = Default::default(),
    }

    /// Ends a session: the member stops, or the client is silent or does not read.
    GoAway = 123 {
        /// For people and logs.
        reason: String,
        /// Milliseconds the client should wait before it connects again, plus jitter.
        reconnect_after_ms: i64 = 0,
        /// Requests with this id or a higher one were not read, and never will be. 0 = not said.
        first_unread_id: i64 = 0,
    }

    /// Asks for the hash of the key-value history up to a revision (0 = current).
    HashKVRequest = 32 {
        /// 0 = current.
        revision: i64 = 0,
    }

    /// Answers HashKVRequest; equal on all members at the same hash_revision.
    HashKVResponse = 96 {
        /// Where the store stood.
        header: ResponseHeader,
        /// CRC-32C over the history.
        hash: i64,
        /// Compact revision that the hash takes into account.
        compact_revision: i64,
        /// Revision up to which history was hashed.
        hash_revision: i64,
    }

    /// Asks for the serving member's verdict on the cluster; needs neither a leader nor a user. Since zetcd 0.3.0.
    HealthRequest = 17 {
    }

    /// Answers HealthRequest.
    HealthResponse = 81 {
        /// Where the store stood.
        header: ResponseHeader,
        /// A JSON object; docs/monitoring.md has its fields.
        verdict: String,
        /// The members that were removed, by id; empty while authentication is on and nobody has logged in.
        removed: Vec<Member> = Default::default(),
    }

    /// Asks for the changes of one key, the newest first. Since zetcd 0.3.0.
    HistoryRequest = 62 {
        /// Not empty.
        key: Vec<u8>,
        /// Only changes before this revision; 0 = all.
        before: i64 = 0,
        /// At most 500; 0 = 100.
        limit: i64 = 0,
        /// Answer from this member's store, which may be old.
        serializable: bool = false,
    }

    /// Answers HistoryRequest.
    HistoryResponse = 87 {
        /// Where the store stood.
        header: ResponseHeader,
        /// The newest first.
        changes: Vec<KeyChange> = Default::default(),
        /// Older changes follow.
        more: bool = false,
        /// Of the changes up to this revision only the newest is left; read its value at this revision.
        compact_revision: i64 = 0,
    }

    /// Creates a lease.
    LeaseGrantRequest = 10 {
        /// Seconds; raised silently to the minimum TTL.
        ttl: i64,
        /// 0 = the server chooses. The gateway fills it in before proposing, so that all members agree.
        id: i64 = 0,
    }

    /// Answers LeaseGrantRequest.
    LeaseGrantResponse = 74 {
        /// Where the store stood.
        header: ResponseHeader,
        /// Of the new lease.
        id: i64,
        /// Effective TTL in seconds.
        ttl: i64,
    }

    /// Renews a lease; answered by the leader's lessor, never proposed.
    LeaseKeepAliveRequest = 12 {
        /// Of the lease.
        id: i64,
    }

    /// Answers LeaseKeepAliveRequest; ttl 0 = expired, revoked or unknown.
    LeaseKeepAliveResponse = 76 {
        /// Where the store stood.
        header: ResponseHeader,
        /// As asked.
        id: i64,
        /// Seconds until it expires from now; 0 = it is expired, revoked or unknown.
        ttl: i64,
    }

    /// Lists the leases of the serving member; linearizable in zetcd.
    LeaseLeasesRequest = 14 {
    }

    /// Answers LeaseLeasesRequest; ids sorted by granted TTL, then id.
    LeaseLeasesResponse = 78 {
        /// Where the store stood.
        header: ResponseHeader,
        /// Ids, sorted by granted TTL, then id.
        leases: Vec<i64> = Default::default(),
    }

    /// Asks for leases in the order of their ids, with the first keys that the caller may read. Since zetcd 0.3.0.
    LeasePageRequest = 63 {
        /// The first id. Negative ids follow the positive ones.
        start: i64 = 0,
        /// At most 500; 0 = 100.
        limit: i64 = 0,
        /// Keys that are listed for each lease, at most 100.
        keys: i64 = 0,
        /// Answer from this member's store, which may be old.
        serializable: bool = false,
    }

    /// Answers LeasePageRequest.
    LeasePageResponse = 88 {
        /// Where the store stood.
        header: ResponseHeader,
        /// Without those of which the caller may read no key, unless it may read all keys.
        leases: Vec<ListedLease> = Default::default(),
        /// Where the next page starts; 0 = this is the last one. A page that is not the last may be empty.
        next: i64 = 0,
    }

    /// Ends a lease and deletes its keys in one revision.
    LeaseRevokeRequest = 11 {
        /// Of the lease.
        id: i64,
    }

    /// Answers LeaseRevokeRequest.
    LeaseRevokeResponse = 75 {
        /// Where the store stood.
        header: ResponseHeader,
    }

    /// Asks for the remaining TTL; answered by the leader's lessor, never proposed.
    LeaseTimeToLiveRequest = 13 {
        /// Of the lease.
        id: i64,
        /// List the attached keys.
        keys: bool = false,
    }

    /// Answers LeaseTimeToLiveRequest; ttl -1 = unknown or expired.
    LeaseTimeToLiveResponse = 77 {
        /// Where the store stood.
        header: ResponseHeader,
        /// As asked.
        id: i64,
        /// Remaining seconds; -1 = unknown or expired.
        ttl: i64,
        /// Seconds a keep-alive gives it.
        granted_ttl: i64 = 0,
        /// Attached keys, if asked for.
        keys: Vec<Vec<u8>> = Default::default(),
    }

    /// Asks for all limits.
    LimitListRequest = 8 {
    }

    /// Answers LimitListRequest.
    LimitListResponse = 72 {
        /// Where the store stood.
        header: ResponseHeader,
        /// Users first, each kind sorted.
        limits: Vec<LimitUse> = Default::default(),
    }

    /// Sets the limit of a user or a prefix, in place of an earlier one. See 5.9.
    LimitSetRequest = 7 {
        /// One without numbers removes the limit.
        limit: Limit,
    }

    /// Answers LimitSetRequest.
    LimitSetResponse = 71 {
        /// Where the store stood.
        header: ResponseHeader,
        /// The limit until now; nil: there was none.
        before: Option<Limit> = Default::default(),
    }

    /// Adds a member; it has no name until it has started.
    MemberAddRequest = 40 {
        /// Where other members will reach it: 1 to 16, each `tcp://host:port` (or `http://`, which means the same but gives another id, or `https://`: with TLS).
        peer_urls: Vec<String>,
        /// It gets the log and does not vote.
        is_learner: bool = false,
    }

    /// Answers MemberAddRequest once the change is applied at the member that was asked.
    MemberAddResponse = 104 {
        /// Its revision is 0, as in etcd.
        header: ResponseHeader,
        /// The new one.
        member: Member,
        /// All of them, sorted by id.
        members: Vec<Member> = Default::default(),
    }

    /// Lists the members.
    MemberListRequest = 30 {
        /// False: as the serving member knows it.
        linearizable: bool = true,
    }

    /// Answers MemberListRequest; sorted by id.
    MemberListResponse = 94 {
        /// Where the store stood.
        header: ResponseHeader,
        /// Sorted by id.
        members: Vec<Member> = Default::default(),
    }

    /// Makes a voter of a learner that has caught up with the leader.
    MemberPromoteRequest = 43 {
        /// The learner.
        id: u64,
    }

    /// Answers MemberPromoteRequest once the change is applied at the member that was asked.
    MemberPromoteResponse = 107 {
        /// Its revision is 0.
        header: ResponseHeader,
        /// Sorted by id.
        members: Vec<Member> = Default::default(),
    }

    /// Removes a member for good: its id never comes back.
    MemberRemoveRequest = 41 {
        /// The member.
        id: u64,
    }

    /// Answers MemberRemoveRequest once the change is applied at the member that was asked.
    MemberRemoveResponse = 105 {
        /// Its revision is 0.
        header: ResponseHeader,
        /// Who is left, sorted by id.
        members: Vec<Member> = Default::default(),
    }

    /// Tells the cluster where a member is reached from now on.
    MemberUpdateRequest = 42 {
        /// The member.
        id: u64,
        /// As in MemberAddRequest.
        peer_urls: Vec<String>,
    }

    /// Answers MemberUpdateRequest once the change is applied at the member that was asked.
    MemberUpdateResponse = 106 {
        /// Its revision is 0.
        header: ResponseHeader,
        /// Sorted by id.
        members: Vec<Member> = Default::default(),
    }

    /// Transfers leadership; only the leader accepts it.
    MoveLeaderRequest = 33 {
        /// A voter that does not lead.
        target_id: u64,
    }

    /// Answers MoveLeaderRequest once the target leads.
    MoveLeaderResponse = 97 {
        /// Where the store stood.
        header: ResponseHeader,
    }

    /// Asks the serving member for its verdict, the members' processes and the last hour; needs no leader. Since zetcd 0.3.0.
    OverviewRequest = 60 {
        /// Only the points of the charts after this time, in seconds since 1970.
        since: i64 = 0,
    }

    /// Answers OverviewRequest.
    OverviewResponse = 85 {
        /// Where the store stood.
        header: ResponseHeader,
        /// A JSON object; docs/console-api.md has its fields. Only the verdict while authentication is on and nobody has logged in.
        overview: String,
    }

    /// Writes one key.
    PutRequest = 2 {
        /// Not empty.
        key: Vec<u8>,
        /// The new value.
        value: Vec<u8> = Default::default(),
        /// Lease to attach the key to; 0 = none.
        lease: i64 = 0,
        /// Return what the key held before.
        prev_kv: bool = false,
        /// Keep the value; `value` must be empty and the key must exist.
        ignore_value: bool = false,
        /// Keep the lease; `lease` must be 0 and the key must exist.
        ignore_lease: bool = false,
    }

    /// Answers PutRequest.
    PutResponse = 65 {
        /// Where the store stood.
        header: ResponseHeader,
        /// Only if asked for and there was one.
        prev_kv: Option<KeyValue> = Default::default(),
    }

    /// Writes one key with a lease of its own. See 5.8.
    PutTTLRequest = 6 {
        /// Not empty.
        key: Vec<u8>,
        /// The new value.
        value: Vec<u8>,
        /// Seconds, at least 1; raised silently to the minimum TTL.
        ttl: i64,
        /// Return what the key held before.
        prev_kv: bool = false,
        /// Keep the value; `value` must be empty and the key must exist.
        ignore_value: bool = false,
        /// Id of the lease; 0 = the server chooses.
        id: i64 = 0,
    }

    /// Answers PutTTLRequest.
    PutTTLResponse = 70 {
        /// Where the store stood.
        header: ResponseHeader,
        /// Id of the lease.
        id: i64,
        /// Effective TTL in seconds.
        ttl: i64,
        /// Only if asked for and there was one.
        prev_kv: Option<KeyValue> = Default::default(),
    }

    /// Reads a key or the range [key, range_end).
    RangeRequest = 1 {
        /// First key of the range.
        key: Vec<u8>,
        /// Empty = one key; one zero byte = all keys from `key` on; else the first key behind the range. See 7.2.
        range_end: Vec<u8> = Default::default(),
        /// Keys returned at most; 0 (or less) = all.
        limit: i64 = 0,
        /// 0 (or less) = current.
        revision: i64 = 0,
        /// Another value: `etcdserver: invalid sort option`.
        sort_order: SortOrder = Default::default(),
        /// As `sort_order`.
        sort_target: SortTarget = Default::default(),
        /// Answer from local state, possibly old, without a quorum.
        serializable: bool = false,
        /// Leave the values empty.
        keys_only: bool = false,
        /// Return `count` only.
        count_only: bool = false,
        /// Inclusive bounds, 0 = off.
        min_mod_revision: i64 = 0,
        /// As above.
        max_mod_revision: i64 = 0,
        /// As above.
        min_create_revision: i64 = 0,
        /// As above.
        max_create_revision: i64 = 0,
    }

    /// Answers RangeRequest.
    RangeResponse = 64 {
        /// Where the store stood.
        header: ResponseHeader,
        /// The keys found; in a PARTIAL, the next of them.
        kvs: Vec<KeyValue> = Default::default(),
        /// The limit cut the result.
        more: bool = false,
        /// Keys in the range, ignoring limit and revision filters.
        count: i64 = 0,
    }

    /// Makes a role.
    RoleAddRequest = 25 {
        /// Name of the role.
        name: String,
    }

    /// Answers RoleAddRequest.
    RoleAddResponse = 89 {
        /// Where the store stood.
        header: ResponseHeader,
    }

    /// Deletes a role, and takes it from every user.
    RoleDeleteRequest = 28 {
        /// Name of the role.
        role: String,
    }

    /// Answers RoleDeleteRequest.
    RoleDeleteResponse = 92 {
        /// Where the store stood.
        header: ResponseHeader,
    }

    /// Asks for the permissions of a role.
    RoleGetRequest = 26 {
        /// Name of the role.
        role: String,
    }

    /// Answers RoleGetRequest.
    RoleGetResponse = 90 {
        /// Where the store stood.
        header: ResponseHeader,
        /// Sorted by key.
        permissions: Vec<Permission> = Default::default(),
    }

    /// Gives a permission to a role. It replaces one for the same range.
    RoleGrantPermissionRequest = 29 {
        /// Name of the role.
        name: String,
        /// What is allowed; must not be nil.
        permission: Option<Permission> = Default::default(),
    }

    /// Answers RoleGrantPermissionRequest.
    RoleGrantPermissionResponse = 93 {
        /// Where the store stood.
        header: ResponseHeader,
    }

    /// Asks for the names of all roles.
    RoleListRequest = 27 {
    }

    /// Answers RoleListRequest.
    RoleListResponse = 91 {
        /// Where the store stood.
        header: ResponseHeader,
        /// Names, sorted.
        roles: Vec<String> = Default::default(),
    }

    /// Takes the permission for exactly this range from a role.
    RoleRevokePermissionRequest = 55 {
        /// Name of the role.
        role: String,
        /// As it was granted.
        key: Vec<u8>,
        /// As it was granted.
        range_end: Vec<u8> = Default::default(),
    }

    /// Answers RoleRevokePermissionRequest.
    RoleRevokePermissionResponse = 119 {
        /// Where the store stood.
        header: ResponseHeader,
    }

    /// Asks for the keys that contain a text, as far as the caller may read them. Since zetcd 0.4.0.
    SearchRequest = 58 {
        /// Empty = all keys.
        prefix: Vec<u8> = Default::default(),
        /// At most 1,024 bytes. Only keys that have this anywhere behind the prefix.
        contains: Vec<u8> = Default::default(),
        /// Also keys that are deleted, until a compaction removes them.
        deleted: bool = false,
        /// `next` of the previous page.
        start: Vec<u8> = Default::default(),
        /// At most 500; 0 = 100.
        limit: i64 = 0,
        /// 0 = each key as it is when its turn comes.
        revision: i64 = 0,
        /// Answer from this member's store, which may be old.
        serializable: bool = false,
    }

    /// Answers SearchRequest. A page that is not the last may be empty.
    SearchResponse = 80 {
        /// Where the store stood.
        header: ResponseHeader,
        /// In the order of their first 470 bytes.
        keys: Vec<FoundKey> = Default::default(),
        /// Keys that this page has looked at.
        searched: i64 = 0,
        /// Where the next page starts; it is no key. Empty = this is the last page.
        next: Vec<u8> = Default::default(),
        /// An estimate of the live keys on later pages.
        keys_left: i64 = 0,
    }

    /// Asks how many keys and bytes each child of a prefix has, as far as the caller may read them. Since zetcd 0.4.0.
    SizesRequest = 57 {
        /// Empty = all keys.
        prefix: Vec<u8> = Default::default(),
        /// At most 8 bytes. Keys that have it behind the prefix count as one longer prefix; empty = every key is a child.
        separator: Vec<u8> = Default::default(),
        /// `next` of the previous page.
        start: Vec<u8> = Default::default(),
        /// List only children with more bytes than this, live and history together.
        larger_than: i64 = 0,
        /// Answer from this member's store, which may be old.
        serializable: bool = false,
    }

    /// Answers SizesRequest. The pages add up to the whole.
    SizesResponse = 79 {
        /// Where the store stood.
        header: ResponseHeader,
        /// Of all children of this page, listed or not.
        total: ChildSize,
        /// In the order of the keys. The first and the last are listed at any size: other pages may have more of them.
        children: Vec<ChildSize> = Default::default(),
        /// Children of this page, listed or not.
        child_count: i64 = 0,
        /// Where the next page starts; it is no key. Empty = this is the last page.
        next: Vec<u8> = Default::default(),
        /// An estimate of the live keys on later pages.
        keys_left: i64 = 0,
    }

    /// Reads a part of a snapshot of the serving member. The first request, with id 0, makes the snapshot and is answered when it is whole; each further one names it and the bytes read so far. All go to one session's member. The parts, put together, are a snapshot file of etcd: a bbolt database, and the SHA-256 of it in the last 32 bytes. A snapshot that nobody reads on for 60 s is dropped.
    SnapshotReadRequest = 47 {
        /// 0 = begin one.
        id: i64 = 0,
        /// Bytes read so far.
        offset: i64 = 0,
    }

    /// Answers SnapshotReadRequest; the snapshot is gone once its last part has been sent.
    SnapshotReadResponse = 111 {
        /// Where the store stood.
        header: ResponseHeader,
        /// Names the snapshot in the requests that follow.
        id: i64,
        /// Bytes of the whole file, the SHA-256 at its end included.
        total_bytes: i64,
        /// The bytes at the offset, at most 256 KiB.
        blob: Vec<u8>,
        /// Version of what is in the file, as etcd names it.
        version: String = Default::default(),
    }

    /// Asks the serving member for its own status; needs no leader.
    StatusRequest = 31 {
    }

    /// Answers StatusRequest.
    StatusResponse = 95 {
        /// Where the store stood.
        header: ResponseHeader,
        /// Version of the server.
        version: String,
        /// Bytes of the LMDB file.
        db_size: i64,
        /// 0 = no leader known.
        leader: u64,
        /// Committed index.
        raft_index: i64,
        /// Current term.
        raft_term: i64,
        /// Last applied index.
        raft_applied_index: i64,
        /// `etcdserver: no leader`, and each alarm that is on: `memberID:7 alarm:CORRUPT `.
        errors: Vec<String> = Default::default(),
        /// Bytes of pages in use.
        db_size_in_use: i64 = 0,
        /// The member does not vote.
        is_learner: bool = false,
        /// Version of the tables.
        storage_version: String = Default::default(),
        /// Bytes; 0 = no limit.
        db_size_quota: i64 = 0,
    }

    /// Asks who has used the cluster in the last minute; for administrators, needs no leader. Since zetcd 0.4.0.
    TopRequest = 56 {
    }

    /// Answers TopRequest.
    TopResponse = 83 {
        /// Where the store stood.
        header: ResponseHeader,
        /// A JSON object; docs/monitoring.md has its fields.
        top: String,
    }

    /// Compares, then executes one of two lists of operations atomically.
    TxnRequest = 4 {
        /// All must hold for `success`; evaluated before any operation.
        compare: Vec<Compare> = Default::default(),
        /// Operations if they hold, each tagged.
        success: Vec<Operation> = Default::default(),
        /// Operations if they do not.
        failure: Vec<Operation> = Default::default(),
    }

    /// Answers TxnRequest; one response for each operation of the executed branch.
    TxnResponse = 67 {
        /// Where the store stood.
        header: ResponseHeader,
        /// Whether all compares held.
        succeeded: bool = false,
        /// Tagged responses of the executed operations, in order.
        responses: Vec<OperationResult> = Default::default(),
    }

    /// Makes a user.
    UserAddRequest = 48 {
        /// Name of the user.
        name: String,
        /// Unencrypted; at most 72 bytes.
        password: String = Default::default(),
        /// The user logs in by certificate only.
        no_password: bool = false,
        /// Void: the server hashes the password.
        password_hash: Vec<u8> = Default::default(),
    }

    /// Answers UserAddRequest.
    UserAddResponse = 112 {
        /// Where the store stood.
        header: ResponseHeader,
    }

    /// Gives a user another password. The user's earlier tokens become void.
    UserChangePasswordRequest = 52 {
        /// Name of the user.
        name: String,
        /// Unencrypted; at most 72 bytes.
        password: String = Default::default(),
        /// A hash of bcrypt; counts if `password` is empty.
        password_hash: Vec<u8> = Default::default(),
    }

    /// Answers UserChangePasswordRequest.
    UserChangePasswordResponse = 116 {
        /// Where the store stood.
        header: ResponseHeader,
    }

    /// Deletes a user.
    UserDeleteRequest = 51 {
        /// Name of the user.
        name: String,
    }

    /// Answers UserDeleteRequest.
    UserDeleteResponse = 115 {
        /// Where the store stood.
        header: ResponseHeader,
    }

    /// Asks for the roles of a user.
    UserGetRequest = 49 {
        /// Name of the user.
        name: String,
    }

    /// Answers UserGetRequest.
    UserGetResponse = 113 {
        /// Where the store stood.
        header: ResponseHeader,
        /// Names, sorted.
        roles: Vec<String> = Default::default(),
    }

    /// Gives a role to a user.
    UserGrantRoleRequest = 53 {
        /// Name of the user.
        user: String,
        /// Name of the role.
        role: String,
    }

    /// Answers UserGrantRoleRequest.
    UserGrantRoleResponse = 117 {
        /// Where the store stood.
        header: ResponseHeader,
    }

    /// Asks for the names of all users.
    UserListRequest = 50 {
    }

    /// Answers UserListRequest.
    UserListResponse = 114 {
        /// Where the store stood.
        header: ResponseHeader,
        /// Names, sorted.
        users: Vec<String> = Default::default(),
    }

    /// Takes a role from a user.
    UserRevokeRoleRequest = 54 {
        /// Name of the user.
        name: String,
        /// Name of the role.
        role: String,
    }

    /// Answers UserRevokeRoleRequest.
    UserRevokeRoleResponse = 118 {
        /// Where the store stood.
        header: ResponseHeader,
    }

    /// Removes a watcher; an unknown id is ignored, as in etcd.
    WatchCancelRequest = 21 {
        /// Must equal the request id of the frame.
        stream_id: u64,
        /// Of the watcher; an unknown one is ignored.
        watch_id: i64,
    }

    /// Ends a stream and all its watchers; nothing is sent on it afterwards.
    WatchCloseRequest = 24 {
        /// Must equal the request id of the frame.
        stream_id: u64,
    }

    /// Adds a watcher to a stream; opens the stream when it is its first request.
    WatchCreateRequest = 20 {
        /// Must equal the request id of the frame.
        stream_id: u64,
        /// First key; empty = every key from the first possible one.
        key: Vec<u8>,
        /// As in RangeRequest.
        range_end: Vec<u8> = Default::default(),
        /// 0 = from the next revision on.
        start_revision: i64 = 0,
        /// Send progress also when nothing happens.
        progress_notify: bool = false,
        /// Events not wanted.
        filters: Vec<WatchFilter> = Default::default(),
        /// Send what a key held before each event.
        prev_kv: bool = false,
        /// 0 = the server chooses.
        watch_id: i64 = 0,
        /// Large responses may be split.
        fragment: bool = false,
        /// End the stream when the member has no leader. See 6.6.
        need_leader: bool = false,
    }

    /// Allows the server to send this much more on a stream; a stream begins with the credit of 6.4.
    WatchCredit = 23 {
        /// Must equal the request id of the frame.
        stream_id: u64,
        /// `WatchResponse` messages.
        messages: i64,
        /// Bytes of their bodies.
        bytes: i64,
    }

    /// Asks for a progress notification of a whole stream.
    WatchProgressRequest = 22 {
        /// Must equal the request id of the frame.
        stream_id: u64,
    }

    /// Everything the server says on a watch stream.
    WatchResponse = 84 {
        /// Where the store stood.
        header: ResponseHeader,
        /// Counts the messages of the stream from 1; a gap means loss: reconnect and resume by revision.
        sequence: i64,
        /// -1 = the whole stream (progress), or a watcher that never existed (refused creation).
        watch_id: i64,
        /// First response of a new watcher.
        created: bool = false,
        /// Last response of a watcher; with `created`: it never existed.
        canceled: bool = false,
        /// Not 0: the history needed is gone; a new watcher can start here.
        compact_revision: i64 = 0,
        /// See 6.2.
        cancel_reason: String = Default::default(),
        /// More fragments of the same revision follow.
        fragment: bool = false,
        /// In revision order.
        events: Vec<Event> = Default::default(),
    }

    /// Accepts a session and states the limits the client must keep.
    Welcome = 121 {
        /// The highest minor version both sides speak; counts for the session.
        minor: i64,
        /// Features the server has.
        features: Vec<String>,
        /// Id of the cluster, unsigned 64 bits.
        cluster_id: u64,
        /// Id of the serving member, unsigned 64 bits.
        member_id: u64,
        /// Its name, for people.
        member_name: String,
        /// Unique among the sessions of the gateway; for logs.
        session_id: i64,
        /// For example `0.1.0`.
        server_version: String,
        /// Largest body of a REQ, in bytes.
        request_bytes_max: i64,
        /// Operations of a transaction.
        txn_ops_max: i64,
        /// Requests the client may have unanswered.
        requests_inflight_max: i64,
        /// Silence, in milliseconds, after which a side sends a PING.
        ping_interval_ms: i64,
        /// Silence, in milliseconds, after which either side gives the session up.
        dead_after_ms: i64,
        /// Opaque, at most 64 bytes; names this session in a FenceRequest. Empty = its writes cannot be fenced.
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
}
