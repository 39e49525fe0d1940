"""Messages related to cluster members, member versions and membership changes."""

from __future__ import annotations

from zetcd.common.scalars import Index, NodeID, RequestID
from zetcd.messages.base import Message
from zetcd.messages.cluster import ClusterVersion, Member
from zetcd.messages.health import MemberReport
from zetcd.messages.proposals import Origin
from zetcd.messages.raft import ConfChange, Greeting


class MemberVersion(Message, frozen=True):
    """Version information for a single member."""

    id: NodeID
    #: The member's `zetcd.common.version.LOG_VERSION`.
    log_version: int
    #: The member's release, such as "0.13.0". If the member did not report a release, this is the earliest release with
    #: the same log version, or empty if no such release is known.
    release: str


class RunningVersions(Message, frozen=True, tag=249):
    """raft → apply, on `Hello` and after every change: reports the last known version of each member."""

    versions: tuple[MemberVersion, ...]


class MemberTable(Message, frozen=True, tag=209):
    """apply → raft and gateways, on `Hello` and after every change: lists the cluster members, sorted by id.

    The raft actor passes it on to the wal actor, which until then sends its responses to peers through raft.
    """

    members: tuple[Member, ...]
    #: The records of removed members, as of the time they were removed. Their ids are never reused.
    removed: tuple[Member, ...] = ()
    #: The id of the key used to encrypt proposals, or empty if proposals are not encrypted.
    encryption_keys: tuple[int, ...] = ()
    #: The explanation to return when writes are rejected because they cannot be encrypted, or empty if writes are
    #: allowed.
    write_refusal: str = ""
    #: The log version supported by all members.
    log_version: int = 0
    #: The assumed version of each member that has been started at least once (`zetcd.core.membership.versions`), sorted
    #: by id.
    versions: tuple[MemberVersion, ...] = ()
    #: The cluster's version, which determines whether formats introduced in log version 4 or later can be used.
    cluster_version: ClusterVersion = ClusterVersion()


class AuthChanged(Message, frozen=True, tag=219):
    """apply → gateways: reports that users, roles or permissions changed, or that auth was enabled or disabled.

    This message is also sent in response to `Hello`.
    """

    #: The current auth revision.
    revision: int


class ChangeMember(Message, frozen=True, tag=215):
    """gateway → raft → leader's raft (peer link): submits a membership change to be validated and appended.

    The response is either `ChangeMemberRefused` or a `MemberChanged` from the apply actor on the originating member. If
    the message is lost, the request times out with an unknown outcome.
    """

    origin: Origin
    request_id: RequestID
    #: The change, in the exact form in which every member will apply it. For this reason it includes its own copies of
    #: ``origin`` and ``request_id``.
    change: ConfChange


class ChangeMemberRefused(Message, frozen=True, tag=216):
    """leader's raft → origin's raft → gateway: reports that a membership change was rejected.

    The change was not appended to any member's log.
    """

    origin: Origin
    request_id: RequestID
    #: The error number from `zetcd.errors`.
    error: int
    detail: str = ""


class MemberChanged(Message, frozen=True, tag=217):
    """apply → the originating gateway: reports that the requested membership change has been applied.

    It follows the `MemberTable` that includes the change.
    """

    request_id: RequestID
    #: The member list after the change, sorted by id.
    members: tuple[Member, ...]


class PeerIntroduction(Message, frozen=True, tag=218):
    """raft → raft (peer link): announces the sender's peer URLs to a member that is not responding.

    A member that was down during a membership change may not know who the leader is or how to reach it. Without this
    message, the member would be unable to respond and would never catch up.
    """

    sender: NodeID
    peer_urls: tuple[str, ...]
    #: The sender's peer URLs as recorded in its log, if they differ from the configured ``peer_urls``. Either list may
    #: be out of date.
    logged_urls: tuple[str, ...] = ()
    #: The sender's health report (`zetcd.actors.raft.health`). Reports are sent to every member twice per second, using
    #: this message with the URLs left empty.
    report: MemberReport | None = None
    #: The sender's zetcd version. A health report leaves it empty.
    release: str = ""
    #: Identifies the sender's cluster history. A health report has none.
    greeting: Greeting | None = None


class MembersQuery(Message, frozen=True, tag=205):
    """joining node → raft on any member (peer link): requests the member list.

    The query does not include a cluster id or member id because the sender does not know them yet.
    """

    #: The sender's peer URLs, to which the response should be sent.
    peer_urls: tuple[str, ...]


class MembersResponse(Message, frozen=True, tag=206):
    """raft → the joining node: the response to `MembersQuery`.

    If several members respond, the response with the highest index wins.
    """

    cluster_id: int
    #: The id of the responding member.
    sender: NodeID
    #: The log index that the ``members`` list reflects. If several members respond, the response with the highest index
    #: is used.
    applied_index: Index
    members: tuple[Member, ...]
    #: The etcd API version that the member serves, in the form ``major.minor.patch``, or empty if not reported.
    version: str = ""
