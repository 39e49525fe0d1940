"""Enables authentication on a standby as soon as the source has authentication enabled.

Copying the source's users takes time, and a replicator without credentials cannot copy them at all. To prevent
unauthenticated access in the meantime, the standby enables authentication with whichever users it already has.
"""

from __future__ import annotations

from contextlib import closing

from msgspec.structs import replace

from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.standby import ReplayRequest, StandbyQuery, StandbyStatus
from zetcd.runtime.standby_socket import MemberSocket
from zetcd.standby.source import CALL_SECONDS, SourceClient, SourceError


def mirror_auth_enabled(source: SourceClient, member: MemberSocket, status: StandbyStatus) -> None:
    """Enable authentication if the source requires it. May raise `SourceError` or `NotConnected`."""
    record = status.record
    if status.is_auth_enabled or not record.peer or not _requires_auth(source, record.peer):
        return
    current = member.request(StandbyQuery(wants_users=True))
    if current.users is not None:
        # Use the auth revision that was read before querying the source, so that any users copied since then take
        # precedence.
        users = replace(current.users, revision=record.users_revision, is_enabled=True)
        member.request(ReplayRequest(record.peer, current.revision, users=users))


def _requires_auth(source: SourceClient, cluster_id: int) -> bool:
    try:
        response = source.call("Auth/AuthStatus", pb.AuthStatusRequest(), pb.AuthStatusResponse)
    except SourceError as error:
        if error.is_denial:
            return _cluster_id_of(source) == cluster_id
        raise
    return response.enabled and response.header.cluster_id == cluster_id


def _cluster_id_of(source: SourceClient) -> int:
    """Get the source's cluster id by opening a watch.

    Unlike other calls, a watch reports the cluster id even when the request is denied.
    """
    request = pb.WatchRequest(create_request=pb.WatchCreateRequest(key=b"\0"))
    with closing(source.stream("Watch/Watch", request, pb.WatchResponse, ends=False)) as stream:
        response = stream.next(CALL_SECONDS)
    return 0 if response is None else response.header.cluster_id
