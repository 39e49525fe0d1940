"""Client methods for keys, leases, cluster management and watches."""

# Made from async_calls.py by tools/synchronous.py: change that file.

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Final, Unpack, overload

from zetcd.client.arguments import as_bytes, as_seconds, wrong_type
from zetcd.client.base import ClientBase
from zetcd.client.options import RENEW_RETRY_SECONDS, RENEW_SHARE
from zetcd.client.recipe import leader_in, leader_request
from zetcd.client.requests import (
    DeleteOptions,
    PutOptions,
    RangeOptions,
    WatchOptions,
    delete,
    get,
    prefix_range,
    put,
    put_ttl,
    refuse_range_end,
    watch_request,
)
from zetcd.client.snapshot import UnconfirmedSnapshot, download_steps
from zetcd.client.txn import Conditions
from zetcd.client.update import compare_and_swap
from zetcd.client.users import UserCalls
from zetcd.client.watch import Watch, WatchCalls
from zetcd.common.scalars import LeaseID, NodeID, Revision
from zetcd.errors import InvalidArgument, LeaseNotFound, NotSupportedForLearner, ZetcdError
from zetcd.messages.cluster import (
    AlarmAction,
    AlarmMember,
    AlarmRequest,
    AlarmResponse,
    AlarmType,
    DefragmentRequest,
    DefragmentResponse,
    HashKVRequest,
    HashKVResponse,
    HealthRequest,
    HealthResponse,
    MemberAddRequest,
    MemberAddResponse,
    MemberListRequest,
    MemberListResponse,
    MemberPromoteRequest,
    MemberPromoteResponse,
    MemberRemoveRequest,
    MemberRemoveResponse,
    MemberUpdateRequest,
    MemberUpdateResponse,
    MoveLeaderRequest,
    MoveLeaderResponse,
    SnapshotReadRequest,
    SnapshotReadResponse,
    StatusRequest,
    StatusResponse,
)
from zetcd.messages.kv import (
    CompactionRequest,
    CompactionResponse,
    DeleteRangeResponse,
    KeyValue,
    PutResponse,
    PutTTLResponse,
    RangeResponse,
    TxnResponse,
)
from zetcd.messages.lease import (
    LeaseGrantRequest,
    LeaseGrantResponse,
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseLeasesRequest,
    LeaseLeasesResponse,
    LeaseRevokeRequest,
    LeaseRevokeResponse,
    LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
)
lazy from zetcd.client.cache import PrefixCache
lazy from zetcd.client.registration import Registration
lazy from zetcd.health import Verdict
lazy from zetcd.health.verdict import from_json

#: The versions of etcd that always list the members from their own state.
_WITHOUT_LINEARIZABLE_MEMBERS: Final = ("3.3.", "3.4.")


class Calls(WatchCalls, UserCalls):
    """Provides the client's key-value, lease, cluster and watch methods."""

    # --- keys -------------------------------------------------------------------------------------

    @overload
    def put(
        self,
        key: bytes | str,
        value: bytes | str = b"",
        *,
        ttl: int,
        timeout: float | None = None,
        **options: Unpack[PutOptions],
    ) -> PutTTLResponse: ...

    @overload
    def put(
        self,
        key: bytes | str,
        value: bytes | str = b"",
        *,
        ttl: None = None,
        timeout: float | None = None,
        **options: Unpack[PutOptions],
    ) -> PutResponse: ...

    def put(
        self,
        key: bytes | str,
        value: bytes | str = b"",
        *,
        ttl: int | None = None,
        timeout: float | None = None,
        **options: Unpack[PutOptions],
    ) -> PutResponse | PutTTLResponse:
        """Write a key. If ``ttl`` is given, the key expires after that many seconds unless it is overwritten.

        Raises:
            NotCapable: a member is running a release that does not support ``ttl``, or the endpoint uses the etcd API.
        """
        if ttl is not None:
            return self.call(put_ttl(key, value, ttl, **options), PutTTLResponse, timeout)
        return self.call(put(key, value, **options), PutResponse, timeout)

    def get(
        self, key: bytes | str, *, timeout: float | None = None, **options: Unpack[RangeOptions]
    ) -> RangeResponse:
        """Read one key, or a range if ``range_end`` is given."""
        return self.call(get(key, **options), RangeResponse, timeout)

    @overload
    def get_value(self, key: bytes | str, *, timeout: float | None = None) -> bytes | None: ...

    @overload
    def get_value[T](
        self, key: bytes | str, default: T, *, timeout: float | None = None
    ) -> bytes | T: ...

    def get_value[T](
        self, key: bytes | str, default: T | None = None, *, timeout: float | None = None
    ) -> bytes | T | None:
        """Return the value of a key, or ``default`` if it does not exist."""
        found = self.get(key, timeout=timeout)
        return found.kvs[0].value if found.kvs else default

    def get_prefix(
        self, prefix: bytes | str, *, timeout: float | None = None, **options: Unpack[RangeOptions]
    ) -> RangeResponse:
        """Read every key that begins with ``prefix``. An empty prefix matches all keys."""
        refuse_range_end(options)
        key, options["range_end"] = prefix_range(prefix)
        return self.call(get(key, **options), RangeResponse, timeout)

    def range(
        self,
        key: bytes | str,
        range_end: bytes | str,
        /,
        *,
        timeout: float | None = None,
        **options: Unpack[RangeOptions],
    ) -> RangeResponse:
        """Read the keys in [``key``, ``range_end``)."""
        refuse_range_end(options)
        options["range_end"] = range_end
        return self.call(get(key, **options), RangeResponse, timeout)

    def delete(
        self, key: bytes | str, *, timeout: float | None = None, **options: Unpack[DeleteOptions]
    ) -> DeleteRangeResponse:
        """Delete one key, or a range if ``range_end`` is given."""
        return self.call(delete(key, **options), DeleteRangeResponse, timeout)

    def delete_prefix(
        self, prefix: bytes | str, *, timeout: float | None = None, **options: Unpack[DeleteOptions]
    ) -> DeleteRangeResponse:
        """Delete every key that begins with ``prefix``. An empty prefix matches all keys."""
        refuse_range_end(options)
        key, options["range_end"] = prefix_range(prefix)
        return self.call(delete(key, **options), DeleteRangeResponse, timeout)

    def txn(self) -> Txn:
        """Start building a transaction: ``client.txn().when(...).then(...).commit()``."""
        return Txn(self)

    def compact(
        self, revision: Revision, *, physical: bool = False, timeout: float | None = None
    ) -> CompactionResponse:
        """Discard the key history before ``revision``."""
        return self.call(CompactionRequest(revision, physical), CompactionResponse, timeout)

    # --- leases -----------------------------------------------------------------------------------

    def lease_grant(
        self, ttl: int, lease_id: LeaseID = 0, *, timeout: float | None = None
    ) -> LeaseGrantResponse:
        """Create a lease with a TTL of ``ttl`` seconds. If ``lease_id`` is 0, the server assigns an id."""
        return self.call(LeaseGrantRequest(ttl, lease_id), LeaseGrantResponse, timeout)

    def lease_revoke(
        self, lease_id: LeaseID, *, timeout: float | None = None
    ) -> LeaseRevokeResponse:
        """Revoke a lease and delete its keys."""
        if (clock := self._lease_clocks.get(lease_id)) is not None:
            clock.mark_lost()
        return self.call(LeaseRevokeRequest(lease_id), LeaseRevokeResponse, timeout)

    def keep_alive_once(
        self, lease_id: LeaseID, *, timeout: float | None = None
    ) -> LeaseKeepAliveResponse:
        """Renew a lease.

        Raises:
            LeaseNotFound: the lease has expired or was revoked.
        """
        request = LeaseKeepAliveRequest(lease_id)
        response = self.call(request, LeaseKeepAliveResponse, timeout)
        if response.ttl <= 0:
            raise LeaseNotFound
        return response

    def keep_alive(self, lease_id: LeaseID) -> Iterator[LeaseKeepAliveResponse]:
        """Renew a lease repeatedly, at intervals of one third of its TTL, and yield each response.

        The lease is only renewed while the caller is iterating, so the caller must request the next item before the TTL
        runs out. To renew a lease in the background, use `LeaseSession`.

        Raises:
            LeaseNotFound: the lease has expired or was revoked, or no renewal succeeded for a TTL. In the last case,
                the lease may still exist, and ``__cause__`` is the last failure.
        """
        expiry = float("inf")
        while True:
            begun = time.monotonic()
            try:
                response = self.keep_alive_once(lease_id)
            except InvalidArgument, LeaseNotFound:
                raise
            except ZetcdError as error:
                self._check_open()
                if time.monotonic() >= expiry:
                    raise LeaseNotFound("not renewed in time, so it may have expired") from error
                self.wait(RENEW_RETRY_SECONDS)
                continue
            expiry = begun + response.ttl
            yield response
            self.wait(begun + response.ttl * RENEW_SHARE - time.monotonic())

    def time_to_live(
        self, lease_id: LeaseID, *, keys: bool = False, timeout: float | None = None
    ) -> LeaseTimeToLiveResponse:
        """Return a lease's remaining TTL. The TTL is -1 if the lease has expired or been revoked."""
        request = LeaseTimeToLiveRequest(lease_id, keys)
        return self.call(request, LeaseTimeToLiveResponse, timeout)

    def leases(self, *, timeout: float | None = None) -> LeaseLeasesResponse:
        """List all leases."""
        return self.call(LeaseLeasesRequest(), LeaseLeasesResponse, timeout)

    # --- cluster ----------------------------------------------------------------------------------

    def status(self, *, timeout: float | None = None) -> StatusResponse:
        """Return the status of the member that this client is connected to."""
        return self.call(StatusRequest(), StatusResponse, timeout)

    def health(self, *, timeout: float | None = None) -> Verdict:
        """Return the cluster's health as seen by the connected member. This call does not require a quorum."""
        response = self.call(HealthRequest(), HealthResponse, timeout)
        return from_json(response.verdict)

    def hash_kv(self, revision: Revision = 0, *, timeout: float | None = None) -> HashKVResponse:
        """Return the connected member's key-value hash at ``revision``, or at the current revision if 0."""
        return self.call(HashKVRequest(revision), HashKVResponse, timeout)

    def defragment(self, *, timeout: float | None = None) -> DefragmentResponse:
        """Release free pages in the connected member's store. The member continues to serve requests."""
        return self.call(DefragmentRequest(), DefragmentResponse, timeout)

    def save_snapshot(
        self,
        write: Callable[[bytes], object],
        *,
        allow_unconfirmed: bool = False,
        timeout: float | None = None,
    ) -> str:
        """Stream a snapshot from the connected member to ``write`` in chunks, and return the snapshot's version.

        The snapshot uses etcd's file format. ``timeout`` applies to each chunk separately. Note that the first chunk
        does not arrive until the member has copied its store.

        The member first catches up with its cluster. To rescue the data of a cluster that has lost its quorum, pass
        ``allow_unconfirmed``, which saves whatever the member has.

        Raises:
            UnconfirmedSnapshot: the snapshot might lack acknowledged writes, so nothing was written.
            CorruptSnapshot: the snapshot was corrupted in transit.
        """
        confirmed = None if allow_unconfirmed else self._catch_up(timeout)
        reads = download_steps(write)
        request, snapshot_id = next(reads), 0
        try:
            while True:
                response = self.call(request, SnapshotReadResponse, timeout)
                is_first, snapshot_id = not snapshot_id, response.id
                if is_first and confirmed not in (None, self.member_id):
                    raise UnconfirmedSnapshot("the client has just moved to it")  # noqa: TRY301 - the handler discards the snapshot
                request = reads.send(response)
        except StopIteration as end:
            return str(end.value)
        except BaseException as error:
            if snapshot_id and not isinstance(error, GeneratorExit):
                # An offset outside the file makes the member discard the snapshot.
                with suppress(ZetcdError):
                    self.call(SnapshotReadRequest(snapshot_id, -1), SnapshotReadResponse, 1.0)
            raise

    def _catch_up(self, timeout: float | None) -> NodeID:
        """Wait until the member has applied every acknowledged write, and return its id.

        The wait outlasts the client's timeout, for up to ``timeout``, while the member has a leader and makes progress.
        """
        deadline = time.monotonic() + as_seconds(timeout, self.options.timeout)
        step = self.options.timeout if timeout is None else min(timeout, self.options.timeout)
        status = self.status(timeout=timeout)
        while True:
            try:
                self._read_linearizably(status.version, step)
            except ZetcdError as error:
                applied, status = status.raft_applied_index, self.status(timeout=step)
                is_advancing = status.leader and status.raft_applied_index > applied
                if not is_advancing or time.monotonic() >= deadline:
                    raise UnconfirmedSnapshot(str(error)) from error
            else:
                return self.member_id

    def _read_linearizably(self, version: str, timeout: float) -> None:
        """Make a linearizable call that neither an alarm nor a standby refuses."""
        try:
            if version.startswith(_WITHOUT_LINEARIZABLE_MEMBERS):
                self.alarm_list(timeout=timeout)
            else:
                self.member_list(linearizable=True, timeout=timeout)
        except NotSupportedForLearner as refusal:
            # A learner of zetcd catches up before it refuses. One of etcd, which has no verdict, refuses at once.
            try:
                self.health(timeout=timeout)
            except ZetcdError:
                raise refusal from None

    def alarm_list(
        self, alarm: AlarmType = AlarmType.NONE, *, timeout: float | None = None
    ) -> AlarmResponse:
        """List the active alarms of the given type, or of all types if ``alarm`` is NONE."""
        request = AlarmRequest(AlarmAction.GET, 0, alarm)
        return self.call(request, AlarmResponse, timeout)

    def alarm_activate(self, alarm: AlarmMember, *, timeout: float | None = None) -> AlarmResponse:
        """Raise a cluster-wide alarm."""
        request = AlarmRequest(AlarmAction.ACTIVATE, alarm.member_id, alarm.alarm)
        return self.call(request, AlarmResponse, timeout)

    def alarm_disarm(self, alarm: AlarmMember, *, timeout: float | None = None) -> AlarmResponse:
        """Clear an alarm. It may be raised again if the underlying problem persists."""
        request = AlarmRequest(AlarmAction.DEACTIVATE, alarm.member_id, alarm.alarm)
        return self.call(request, AlarmResponse, timeout)

    def member_list(
        self, *, linearizable: bool = True, timeout: float | None = None
    ) -> MemberListResponse:
        """List the cluster's members."""
        return self.call(MemberListRequest(linearizable), MemberListResponse, timeout)

    def member_add(
        self, peer_urls: Sequence[str], *, is_learner: bool = False, timeout: float | None = None
    ) -> MemberAddResponse:
        """Add a member. The new member must then be started with ``initial-cluster-state = "existing"``.

        Raises:
            MemberBadURLs: no URLs were given, or one of them is invalid.
            PeerURLExist: one of the URLs is already in use by another member.
            TooManyLearners: the cluster already has the maximum number of learners (``max-learners``).
            MemberNotEnoughStarted, Unhealthy: adding the member would risk losing quorum.
        """
        request = MemberAddRequest(_urls(peer_urls), is_learner)
        return self.call(request, MemberAddResponse, timeout)

    def member_remove(
        self, member_id: NodeID, *, timeout: float | None = None
    ) -> MemberRemoveResponse:
        """Remove a member permanently. The removed member shuts itself down.

        Raises:
            MemberNotFound: no member has this id.
            MemberNotEnoughStarted, Unhealthy: removing the member would risk losing quorum.
        """
        return self.call(MemberRemoveRequest(member_id), MemberRemoveResponse, timeout)

    def member_update(
        self, member_id: NodeID, peer_urls: Sequence[str], *, timeout: float | None = None
    ) -> MemberUpdateResponse:
        """Update a member's peer URLs.

        Raises:
            MemberNotFound: no member has this id.
            PeerURLExist: one of the URLs is already in use by another member.
        """
        request = MemberUpdateRequest(member_id, _urls(peer_urls))
        return self.call(request, MemberUpdateResponse, timeout)

    def member_promote(
        self, member_id: NodeID, *, timeout: float | None = None
    ) -> MemberPromoteResponse:
        """Promote a learner to a voting member.

        Raises:
            MemberNotFound: no member has this id.
            MemberNotLearner: the member is already a voter.
            LearnerNotReady: the learner has not caught up with the leader yet; try again.
        """
        return self.call(MemberPromoteRequest(member_id), MemberPromoteResponse, timeout)

    def move_leader(self, target_id: NodeID, *, timeout: float | None = None) -> MoveLeaderResponse:
        """Transfer leadership. The client must be connected to the leader.

        Raises:
            NotLeader: the connected member is not the leader.
        """
        return self.call(MoveLeaderRequest(target_id), MoveLeaderResponse, timeout)

    # --- watches ----------------------------------------------------------------------------------

    def watch(
        self, key: bytes | str, *, timeout: float | None = None, **options: Unpack[WatchOptions]
    ) -> Watch:
        """Watch a key, or a range if ``range_end`` is given. Return once the server has created the watch."""
        return self.open_watch(watch_request(key, **options), timeout)

    def watch_prefix(
        self, prefix: bytes | str, *, timeout: float | None = None, **options: Unpack[WatchOptions]
    ) -> Watch:
        """Watch every key that begins with ``prefix``. An empty prefix matches all keys."""
        refuse_range_end(options)
        key, options["range_end"] = prefix_range(prefix)
        return self.open_watch(watch_request(key, **options), timeout)

    # --- recipes ----------------------------------------------------------------------------------

    def update(
        self,
        key: bytes | str,
        function: Callable[[bytes | None], bytes | str],
        *,
        timeout: float | None = None,
    ) -> bytes:
        """Atomically replace a key's value with ``function(value)``, and return the new value.

        ``function`` receives None if the key does not exist, and is called again if there is a conflicting write. Any
        lease attached to the key is preserved.

        Raises:
            UnknownOutcome: the last value returned by ``function`` may or may not have been written.
            ZetcdError: the update failed and nothing was written.
        """
        return compare_and_swap(self, key, function, self._deadline(timeout))

    def leader(self, name: bytes | str, *, timeout: float | None = None) -> KeyValue | None:
        """Return the key and value of the leader of the election ``name``, or None if it has no leader."""
        name = as_bytes("name", name)
        return leader_in(name, self.call(leader_request(name), RangeResponse, timeout))

    def cache_prefix(
        self,
        prefix: bytes | str,
        *,
        on_change: Callable[[dict[bytes, bytes | None]], object] | None = None,
        timeout: float | None = None,
    ) -> PrefixCache:
        """Return a self-updating local cache of the keys under ``prefix``. ``timeout`` applies to each request.

        ``on_change`` receives all keys first, and then the changed ones, with None as the value of a deleted key. The
        cache is not updated until it returns.
        """
        return PrefixCache(self, prefix, timeout, on_change)._open()

    def register(
        self,
        key: bytes | str,
        value: bytes | str = b"",
        *,
        ttl: int = 10,
        on_lost: Callable[[], object] | None = None,
        on_restored: Callable[[], object] | None = None,
        timeout: float | None = None,
    ) -> Registration:
        """Register a key and recreate it if it is lost. It expires ``ttl`` seconds after this process exits.

        Callbacks run in the background and block lease renewal until they return. ``timeout`` applies to each request.
        """
        registration = Registration(
            self, key, value, ttl=ttl, on_lost=on_lost, on_restored=on_restored
        )
        return registration._open(timeout)


def _urls(peer_urls: object) -> tuple[str, ...]:
    if isinstance(peer_urls, str) or not isinstance(peer_urls, Iterable):
        raise wrong_type("peer_urls", peer_urls, "a list of URLs")
    return tuple(peer_urls)


class Txn(Conditions):
    """A transaction builder returned by `Client.txn`. Call ``commit`` to execute the transaction."""

    __slots__ = ("_client",)

    def __init__(self, client: ClientBase) -> None:
        super().__init__()
        self._client = client

    def commit(self, timeout: float | None = None) -> TxnResponse:
        return self._client.call(self.request(), TxnResponse, timeout)


__all__ = ["Calls", "Txn"]
