"""Defines every message that zetcd sends between processes. Nothing else belongs in this package.

How it works
    Each message is a frozen `msgspec` struct, encoded as a MessagePack array whose first element is the struct's
    integer tag. Each mailbox has a single decoder for the union of the message types that it accepts. Messages are
    validated as they are decoded, so one that does not match its type raises `msgspec.ValidationError`.

Message routes (sender → receiver: messages)
    client  → gateway     `client` frames carrying `kv`, `lease`, `watch` and `cluster` requests
    gateway → raft        Propose, ReadIndex, LeaderRequest, TransferLeader, RaftStatusRequest
    gateway → apply       ApplyWait
    gateway → watch       WatchForward, WatchSessionClosed
    raft    → raft        the peer messages in `raft`; LeaderQuery, LeaderResponse, PeerRejected
    snapshot → raft → raft → snapshot  HashQuery, HashReply, DigestResult, between members
    snapshot → raft → raft → apply  DigestQuery
    snapshot → raft       Propose
    raft    → wal         StorageAppend, LogRead, LogRelease, MemberTable, LivenessQuery
    wal     → raft        WalState, Appended, LogReadResp, LivenessResponse; AppendResp, VoteResp to other members
    wal     → raft, snapshot  CheckpointMarked
    wal     → snapshot    LogSize
    snapshot → wal        CheckpointMark, CheckpointsKept
    apply  ↔ snapshot ↔ wal  ReplaceFiles; FilesReplaced
    raft    → apply       StorageApply, LeaderQuery, LeaderInfo, LivenessQuery
    apply   → raft        ApplyState, Applied, Propose, LeaderResponse, LivenessResponse
    apply   → gateway     ApplyResults, ApplyReached
    apply   → watch       EventBatch
    watch   → gateway     WatchDelivery
    watch   → apply, raft  WatchInterest
    raft   ↔ supervisor   ClusterView; NodeCondition
    supervisor → snapshot  AlarmRequest
    gateway ↔ supervisor  OverviewQuery; OverviewResult
    gateway ↔ supervisor  TopQuery, GatewayTraffic; TopResult, TrafficQuery
    raft    → all actors  LeaderInfo
    any actor → supervisor  DamageFound
    supervisor → raft, gateway  Repairing
    raft   ↔ snapshot     CheckpointNeeded; CatchUpAdvice
    any actor ↔ supervisor  ActorReport, Drained; Shutdown, ActorGone

Guarantees
    These rules hold unless a message's docstring or its module's says otherwise.

    Within a node, messages between two running actors arrive in order (`zetcd.runtime.mailbox`). They are lost only if
    one of the two dies. Between members, any message can be lost or reordered (`raft`).

    A message that announces a state replaces the previous one of its kind. It is repeated periodically, or sent again
    in response to a restarted receiver's `Hello`.

    If a request between actors or its response is lost, the client's call times out. For a write or a membership
    change, the outcome is then unknown. Read indexes, and the proposals that a member makes for itself, are retried.

    A client's requests are executed in any order, unless it waits for each response before it sends the next request.
    Responses are matched by request id. The parts of a range response, and the messages of a watch stream, keep their
    order.

    The result of a write is sent only after its log entry is durable on a quorum. An entry that is reported as applied
    is visible in LMDB, but the store itself is not synced. Other messages promise nothing about the disk.

Worked example
    A request to set the key "a" to "1" is encoded as follows, not counting the 16-byte frame header:

    >>> from zetcd.messages.codec import encode
    >>> from zetcd.messages.kv import PutRequest
    >>> encode(PutRequest(b"a", b"1")).hex(" ")
    '97 02 c4 01 61 c4 01 31 00 c2 c2 c2'

    The result is a seven-element array: the tag 2, followed by key, value, lease, prev_kv, ignore_value and
    ignore_lease.

Tags
    Tags are allocated in ranges: 1-63 for client requests, 64-119 for their responses, 120-129 for session frames,
    130-149 for Raft peer messages, 150-169 for storage, 300-319 for standby clusters, and 170-255 and 320-399 for
    messages within a node. Tags are registered in `tags.TAGS` and are never reused.

Limits
    A message is always sent as a single uncompressed ZeroMQ frame, even if it contains large values.
"""
