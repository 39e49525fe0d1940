"""Copies leases, users and the compact revision, none of which are reported by a watch.

All functions in this module are idempotent. They may raise `SourceError`, `ReplicationBlocked` or, if the member does
not respond, `NotConnected`.
"""

from __future__ import annotations

import hashlib
import secrets
import struct
import tempfile
from collections.abc import Callable, Sequence
from contextlib import closing
from typing import IO, Final

from cryptography.hazmat.primitives.ciphers import Cipher, CipherContext, algorithms, modes

from zetcd.common.scalars import LeaseID, Revision
from zetcd.core.etcd_snapshot.bolt import BoltReader
from zetcd.core.etcd_snapshot.buckets import DIGEST_BYTES
from zetcd.core.etcd_snapshot.users import users_of
from zetcd.errors import Code, Compacted, CorruptSnapshot, InvalidArgument
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.health.verdict.standby import ReplicationObstacle
from zetcd.messages.codec import DECODE_ERRORS, decoder_of
from zetcd.messages.standby import (
    GrantedTTLsRequest,
    GrantedTTLsResponse,
    Outcome,
    ReplayedLease,
    ReplayedUsers,
    ReplayRequest,
    StandbyQuery,
    StandbyStatus,
    UsersRequest,
    UsersResponse,
)
from zetcd.runtime.standby_socket import MemberSocket
from zetcd.standby.following import (
    ReplicationBlocked,
    SourceIdentity,
    are_users_newer,
    check_origin,
)
from zetcd.standby.source import CALL_SECONDS, SourceClient, SourceError

#: The placeholder TTL for a lease that no longer exists on the source. The watch will soon deliver delete events for
#: the lease's keys.
MISSING_LEASE_TTL: Final = 1
#: The maximum number of leases per log entry and per request to the source.
_LEASES_MAX: Final = 2_000
#: The snapshot timeout. It is long because a zetcd source copies its store before sending the first byte.
SNAPSHOT_SECONDS: Final = 600.0
_USERS_SECONDS: Final = 30.0
_USERS_DECODER: Final = decoder_of(ReplayedUsers)
_AES_BLOCK_BYTES: Final = 16


def revision_of(
    source: SourceClient, status: StandbyStatus, seconds: float = CALL_SECONDS
) -> Revision:
    """Return the source's current revision, using a linearizable read."""
    request = pb.RangeRequest(key=b"\0", count_only=True)
    header = source.call("KV/Range", request, pb.RangeResponse, seconds).header
    _check(header, status)
    return header.revision


def _check(header: pb.ResponseHeader, status: StandbyStatus) -> None:
    check_origin(SourceIdentity(header.cluster_id, frozenset(status.record.source_members)), status)


def _propose(member: MemberSocket, request: ReplayRequest, seconds: float = CALL_SECONDS) -> None:
    response = member.request(request, seconds)
    if response.outcome is not Outcome.DONE:
        raise ReplicationBlocked(ReplicationObstacle.REFUSED, private=response.reason)


def granted_ttls(
    source: SourceClient, leases: Sequence[LeaseID], seconds: float = CALL_SECONDS
) -> dict[LeaseID, int]:
    """Return each lease's granted TTL, or `MISSING_LEASE_TTL` for a lease that no longer exists."""
    ttls: list[int] = []
    for start in range(0, len(leases), _LEASES_MAX):
        ttls += _ttls_of(source, leases[start : start + _LEASES_MAX], seconds)
    return {lease: max(ttl, MISSING_LEASE_TTL) for lease, ttl in zip(leases, ttls, strict=True)}


def _ttls_of(source: SourceClient, leases: Sequence[LeaseID], seconds: float) -> Sequence[int]:
    """Fetch the granted TTLs, using a single call for a zetcd source or one call per lease for etcd."""
    layout = struct.Struct(f">{len(leases)}q")
    if found := source.call_if_served(
        GrantedTTLsRequest(layout.pack(*leases)), GrantedTTLsResponse, seconds
    ):
        return layout.unpack(found[1].ttls)
    requests = [pb.LeaseTimeToLiveRequest(ID=each) for each in leases]
    responses = source.calls("Lease/LeaseTimeToLive", requests, pb.LeaseTimeToLiveResponse, seconds)
    return [each.grantedTTL for each in responses]


def copy_leases(
    source: SourceClient,
    member: MemberSocket,
    *,
    all_ttls: bool = False,
    is_fenced: bool = False,
    seconds: float = CALL_SECONDS,
) -> None:
    """Copy the source's leases to the standby, and remove any leftover leases that have no keys attached.

    Args:
        source: the standby's source.
        member: the local standby member.
        all_ttls: whether to also fetch TTLs for leases that the standby already has, in case a lease id has been
            reused.
        is_fenced: whether the source can no longer change, and all entries have been applied on the connected source
            member.
        seconds: the timeout for each call.
    """
    # Read the standby's leases first. Any of them that the source then fails to list must have been revoked. Note that
    # the source's lease list reflects the state of only one member.
    status = member.request(StandbyQuery(wants_leases=True), seconds)
    if not is_fenced:
        revision_of(source, status, seconds)
    response = source.call(
        "Lease/LeaseLeases", pb.LeaseLeasesRequest(), pb.LeaseLeasesResponse, seconds
    )
    _check(response.header, status)
    listed = {each.ID for each in response.leases}
    own = {each.id: each.granted_ttl for each in status.leases}
    requested = sorted(
        each for each in listed if all_ttls or own.get(each, MISSING_LEASE_TTL) == MISSING_LEASE_TTL
    )
    ttls = granted_ttls(source, requested, seconds)
    granted = [ReplayedLease(each, ttl) for each, ttl in ttls.items() if own.get(each) != ttl]
    dropped = sorted(own.keys() - listed)
    for start in range(0, max(len(granted), len(dropped)), _LEASES_MAX):
        part = slice(start, start + _LEASES_MAX)
        request = ReplayRequest(
            response.header.cluster_id,
            status.revision,
            leases=tuple(granted[part]),
            dropped=tuple(dropped[part]),
            attempt=status.record.attempt if is_fenced else 0,
        )
        _propose(member, request, seconds)


def copy_compaction(source: SourceClient, member: MemberSocket) -> None:
    """Compact the standby to the source's compact revision."""
    status = member.request(StandbyQuery())
    old = pb.RangeRequest(key=b"\0", revision=max(status.compact_revision, 1), serializable=True)
    try:
        source.call("KV/Range", old, pb.RangeResponse)
    except SourceError as error:
        if error.code is not Code.OUT_OF_RANGE:
            raise
        if error.text == Compacted.text:
            _compact(source, member, status)


def _compact(source: SourceClient, member: MemberSocket, status: StandbyStatus) -> None:
    """Find the source's compact revision and compact the standby to match.

    The source reports its compact revision only when it rejects a watch.
    """
    request = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"\0", start_revision=1))
    with closing(source.stream("Watch/Watch", request, pb.WatchResponse, ends=False)) as stream:
        response = next((each for each in stream.all(CALL_SECONDS) if each.canceled), None)
    if (
        response is not None
        and status.compact_revision < response.compact_revision <= status.revision
    ):
        _check(response.header, status)
        cluster_id, revision = response.header.cluster_id, response.compact_revision
        _propose(member, ReplayRequest(cluster_id, status.revision, compact_revision=revision))


def have_users_changed(
    source: SourceClient, status: StandbyStatus, seconds: float = CALL_SECONDS
) -> bool:
    """Return whether users or roles have changed on the source since the standby last copied them."""
    response = source.call(
        "Auth/AuthStatus", pb.AuthStatusRequest(), pb.AuthStatusResponse, seconds
    )
    _check(response.header, status)
    return are_users_newer(status.record, response.authRevision, is_enabled=response.enabled)


def copy_users(source: SourceClient, member: MemberSocket, scratch: str) -> None:
    """Copy users, roles and limits if they have changed.

    etcd exposes password hashes only through snapshots. The snapshot is downloaded to an encrypted, unnamed temporary
    file in ``scratch``.
    """
    status = member.request(StandbyQuery())
    if not have_users_changed(source, status):
        return
    try:
        users = _users_of_zetcd(source, status) or _users_in_snapshot(source, scratch)
    except (OSError, CorruptSnapshot, InvalidArgument, *DECODE_ERRORS) as error:
        raise ReplicationBlocked(
            ReplicationObstacle.REFUSED, "cannot copy users from the source", str(error)
        ) from None
    _propose(member, ReplayRequest(status.record.peer, status.revision, users=users))


def _users_of_zetcd(source: SourceClient, status: StandbyStatus) -> ReplayedUsers | None:
    found = source.call_if_served(UsersRequest(), UsersResponse, _USERS_SECONDS)
    if found is None:
        return None
    cluster_id, response = found
    _check(pb.ResponseHeader(cluster_id=cluster_id), status)
    return _USERS_DECODER.decode(response.user_records)


def _users_in_snapshot(source: SourceClient, scratch: str) -> ReplayedUsers:
    with tempfile.TemporaryFile(dir=scratch) as file:
        return users_of(download_snapshot(source, file, SNAPSHOT_SECONDS, lambda _: None))


def download_snapshot(
    source: SourceClient, file: IO[bytes], seconds: float, progress: Callable[[int], None]
) -> BoltReader:
    """Download a snapshot to ``file``, encrypted with a key that exists only in memory.

    Each part may take up to ``seconds`` to arrive. ``progress`` is called with the number of remaining bytes.

    Raises:
        CorruptSnapshot: the snapshot does not match its digest.
    """
    key = algorithms.AES(secrets.token_bytes(32))

    def cipher_at(offset: int) -> CipherContext:
        block, skipped = divmod(offset, _AES_BLOCK_BYTES)
        cipher = Cipher(key, modes.CTR(block.to_bytes(_AES_BLOCK_BYTES))).encryptor()
        cipher.update(bytes(skipped))
        return cipher

    def read(count: int, offset: int) -> bytes:
        file.seek(offset)
        return cipher_at(offset).update(file.read(count))

    # Log in again first. Changes to users may have invalidated the auth token, and streaming calls do not refresh it.
    source.login(_USERS_SECONDS)
    writing = cipher_at(0)
    digest = hashlib.sha256()
    tail = b""
    for each in source.snapshot(seconds):
        data = tail + each.blob
        data, tail = data[:-DIGEST_BYTES], data[-DIGEST_BYTES:]
        digest.update(data)
        file.write(writing.update(data))
        progress(each.remaining_bytes)
    if tail != digest.digest():
        raise CorruptSnapshot("the downloaded snapshot does not match its digest")
    return BoltReader(read, file.tell())
