"""Checks that every response and non-retryable error matches the reference at some index during the call."""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Mapping
from typing import Final

from tests.simulation.history import Call, Outcome
from tests.simulation.invariants import one_owner
from tests.simulation.invariants.invariant import Invariant, require
from tests.simulation.invariants.linearizability import check_keys, is_serializable, operations_of
from tests.simulation.invariants.reference import Reference
from tests.simulation.invariants.window import Window
from zetcd import errors
from zetcd.api import protobuf
from zetcd.client.grpc.translation import SNAPSHOT
from zetcd.common.version import LOG_VERSION_FENCES
from zetcd.core.etcd_snapshot import status_of
from zetcd.core.etcd_snapshot.bolt import BoltReader
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages import browse, cluster, fence, kv, lease

RANGE_STREAM: Final = "/etcdserverpb.KV/RangeStream"
_DIGEST_BYTES: Final = 32


def _range_stream(window: Window, request, responses) -> None:
    whole = pb.RangeResponse()
    for each in responses:
        whole.MergeFrom(each.range_response)
    check_keys(
        window,
        protobuf.decode(kv.RangeRequest, request.SerializeToString()),
        protobuf.decode(kv.RangeResponse, whole.SerializeToString()),
    )


def _put_ttl(window: Window, request, response) -> None:
    put = kv.PutRequest(request.key, request.value, response.id, request.prev_kv)
    check_keys(window, put, kv.PutResponse(response.header, response.prev_kv))


def _header(window: Window, _request, response) -> None:
    window.keys_at(response.header.revision)


def _compaction(window: Window, request, response) -> None:
    first, last = window.moments[0], window.moments[-1]
    is_done = first.compact_revision < request.revision <= last.compact_revision
    window.require(is_done, f"{first.compact_revision} was compacted before")
    window.keys_at(response.header.revision)


def _grant(window: Window, request, response) -> None:
    is_as_asked = request.id in (0, response.id) and response.ttl >= request.ttl
    is_there = any(response.id in each.leases for each in window.moments[1:])
    window.require(is_as_asked and is_there, "no such lease was granted")


def _revoke(window: Window, request, _response) -> None:
    window.require(request.id not in window.moments[-1].leases, "the lease is still there")


def _time_of_lease(window: Window, request, response) -> None:
    """Check a response that reports a live lease. Premature expiry is checked by `LeaseNeverEarly`."""
    if response.ttl <= 0:
        return
    window.require(any(request.id in each.leases for each in window.moments), "it has ended")
    if getattr(request, "keys", False):
        attached = (
            {key for key, each in keys.items() if each.lease == request.id}
            for keys in window.states()
        )
        window.require(set(response.keys) in attached, "it never had these keys")


def _leases(window: Window, _request, response) -> None:
    ids = {getattr(each, "id", each) for each in response.leases}
    window.require(any(ids == each.leases for each in window.moments), "not the leases")


def _members(window: Window, request, response) -> None:
    """Check a member list response.

    A non-linearizable request is treated like a status request, which a member may serve before it has caught up.
    """
    moments = window.moments if request.linearizable else window.reference.moments
    told = tuple((each.id, each.is_learner) for each in response.members)
    window.require(any(told == each.members for each in moments), "not the members")


def _alarms(window: Window, request, response) -> None:
    if request.action is cluster.AlarmAction.GET:
        has_alarm = bool(response.alarms)
        window.require(
            any(has_alarm == each.has_alarm for each in window.moments), "not the alarms"
        )
    window.keys_at(response.header.revision)


def _status(window: Window, _request, response) -> None:
    reference = window.reference
    is_real = response.header.revision <= reference.revision
    window.require(is_real and response.raft_applied_index <= reference.index, "from the future")


def _hash(window: Window, _request, response) -> None:
    """Check the revisions in a hash response. `Answers` checks that the members' hashes agree."""
    window.require(response.hash_revision <= response.header.revision, "from the future")
    window.keys_at(response.header.revision)


def _moved(window: Window, request, _response) -> None:
    window.require(request.target_id in window.reference.leaders, "it has never led", "model")


def _children(window: Window, request, response) -> None:
    keys = [
        key for key in window.keys_at(response.header.revision) if key.startswith(request.prefix)
    ]
    is_same = sorted(keys) == [each.key for each in response.children]
    window.require(is_same, f"the keys are {keys}", "model")


def _history(window: Window, request, response) -> None:
    revision, changes = response.header.revision, window.reference.changes
    window.keys_at(revision)
    newest = [
        (each, event.kv.version)
        for each in range(revision, response.compact_revision, -1)
        for event in changes.get(each, ())
        if event.kv.key == request.key
    ][: request.limit]
    told = [(each.revision, each.version) for each in response.changes]
    window.require(told[: len(newest)] == newest, f"the newest changes are {newest}", "model")


def _snapshot_file(window: Window, content: bytes) -> None:
    file, digest = content[:-_DIGEST_BYTES], content[-_DIGEST_BYTES:]
    window.require(hashlib.sha256(file).digest() == digest, "the digest is wrong", "model")
    status = status_of(BoltReader(lambda size, at: file[at : at + size], len(file)))
    count = len(window.keys_at(max(status.revision, 1)))
    window.require(status.total_key == count, f"{status} should have {count} keys", "model")


def _snapshot_part(window: Window, _request, response) -> None:
    if len(response.blob) == response.total_bytes:
        _snapshot_file(window, response.blob)


def _snapshot_stream(window: Window, _request, responses) -> None:
    _snapshot_file(window, b"".join(each.blob for each in responses))


#: Response checkers, keyed by request type, or by method path for calls that exist only in the etcd API.
MODELS: Final[Mapping[type | str, Callable[..., None]]] = {
    kv.RangeRequest: check_keys,
    kv.PutRequest: check_keys,
    kv.DeleteRangeRequest: check_keys,
    kv.TxnRequest: check_keys,
    kv.PutTTLRequest: _put_ttl,
    kv.CompactionRequest: _compaction,
    # The fencing client checks the fence guarantees itself.
    fence.FenceRequest: _header,
    lease.LeaseGrantRequest: _grant,
    lease.LeaseRevokeRequest: _revoke,
    lease.LeaseKeepAliveRequest: _time_of_lease,
    lease.LeaseTimeToLiveRequest: _time_of_lease,
    lease.LeaseLeasesRequest: _leases,
    cluster.MemberListRequest: _members,
    cluster.AlarmRequest: _alarms,
    cluster.StatusRequest: _status,
    cluster.HashKVRequest: _hash,
    cluster.MoveLeaderRequest: _moved,
    cluster.SnapshotReadRequest: _snapshot_part,
    browse.ChildrenRequest: _children,
    browse.HistoryRequest: _history,
    browse.LeasePageRequest: _leases,
    RANGE_STREAM: _range_stream,
    SNAPSHOT: _snapshot_stream,
    one_owner.LOCK: one_owner.check_acquired,
    one_owner.CAMPAIGN: one_owner.check_acquired,
    one_owner.UNLOCK: one_owner.check_unlock,
    one_owner.RESIGN: one_owner.check_resign,
    one_owner.PROCLAIM: one_owner.check_proclaim,
    one_owner.LEADER: one_owner.check_leader,
    one_owner.OBSERVE: one_owner.check_leader,
}
#: Requests that are served from the member's local state, regardless of their options.
_LOCAL: Final = (
    cluster.StatusRequest,
    cluster.HashKVRequest,
    cluster.SnapshotReadRequest,
    SNAPSHOT,
)


def _is_linearizable(call: Call, kind: type | str, request) -> bool:
    if kind in _LOCAL:
        return False
    if kind is lease.LeaseLeasesRequest:
        # etcd serves this request locally, without contacting other members.
        return call.is_native
    return getattr(request, "linearizable", True) and not is_serializable(request)


def _revisions_of(request) -> list[int]:
    return [each.revision for each in operations_of(request) if getattr(each, "revision", 0)]


def _is_compacted(window: Window, request) -> bool:
    # Unlike reads, compaction and hash requests are also rejected at the compacted revision itself.
    is_read = not isinstance(request, kv.CompactionRequest | cluster.HashKVRequest)
    oldest = window.moments[-1].compact_revision - is_read
    # Lock and election requests specify no revision, but read the history internally.
    return any(each <= oldest for each in _revisions_of(request) or [0])


def _lacks_lease(window: Window, request) -> bool:
    ids = {getattr(each, "lease", 0) or getattr(each, "id", 0) for each in operations_of(request)}
    return any(ids - {0} - each.leases for each in window.moments)


def _lacks_key(window: Window, request) -> bool:
    puts = [each for each in operations_of(request) if isinstance(each, kv.PutRequest)]
    needed = {each.key for each in puts if each.ignore_value or each.ignore_lease}
    return any(needed - keys.keys() for keys in window.states())


def _has_lost_key(window: Window, request) -> bool:
    """Return whether the lock or campaign key was missing at some revision during the call."""
    leader = getattr(request, "leader", None)
    if leader is None:
        key = b"%b/%x" % (request.name, request.lease)
        return any(key not in keys for keys in window.states())
    found = (keys.get(leader.key) for keys in window.states())
    return any(each is None or each.create_revision != leader.rev for each in found)


def _was_learner(window: Window, _request) -> bool:
    member = (window.call.node_id, True)
    return any(member in each.members for each in window.reference.moments)


#: Maps each non-retryable error to a function that checks whether it was justified. Any other non-retryable error is a
#: bug, because the clients send only valid requests.
_REFUSALS: Final[Mapping[type, Callable[[Window, object], bool]]] = {
    errors.Compacted: _is_compacted,
    errors.FutureRev: lambda window, request: (
        max(_revisions_of(request), default=0) > window.moments[0].revision
    ),
    errors.LeaseNotFound: _lacks_lease,
    errors.KeyNotFound: _lacks_key,
    errors.NoSpace: lambda window, _: any(each.has_alarm for each in window.moments),
    errors.NotCapable: lambda window, _: any(
        each.log_version < LOG_VERSION_FENCES for each in window.moments
    ),
    errors.MutexSessionExpired: _has_lost_key,
    errors.ElectionNotLeader: _has_lost_key,
    # As in etcd, these errors depend on the local state of the responding member.
    errors.NotSupportedForLearner: _was_learner,
    errors.UnfitTransferee: lambda _, request: isinstance(request, cluster.MoveLeaderRequest),
    errors.BadLeaderTransferee: lambda _, request: isinstance(request, cluster.MoveLeaderRequest),
}


class Answers(Invariant):
    """Checks each call when it completes. At that point, no member is ahead of the reference."""

    def __init__(self, reference: Reference) -> None:
        self._reference = reference
        #: Hashes, keyed by (compaction revision, hash revision).
        self._hashes: dict[tuple[int, int], int] = {}

    def answered(self, call: Call) -> None:
        kind = getattr(call.request, "path", type(call.request))
        request = getattr(call.request, "message", call.request)
        is_linearizable = _is_linearizable(call, kind, request)
        window = Window(self._reference, call, is_linearizable=is_linearizable)
        if call.outcome is Outcome.OK:
            MODELS[kind](window, request, call.answer)
            if kind is cluster.HashKVRequest:
                self._compare_hash(window, call.answer)
        elif call.answer.retry is errors.RetryClass.NEVER:
            is_true = _REFUSALS.get(type(call.answer))
            if is_true is None or not is_true(window, request):
                require(False, "true refusals", f"nothing in the log justifies it: {call}")

    def _compare_hash(self, window: Window, response: cluster.HashKVResponse) -> None:
        history = (max(response.compact_revision, 0), response.hash_revision)
        first = self._hashes.setdefault(history, response.hash)
        window.require(first == response.hash, f"another answer was {first}", "model")
