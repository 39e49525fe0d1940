"""Defines the result types shared by all output formats, and selects the renderer for a format."""

from __future__ import annotations

from collections.abc import Callable
from importlib import import_module
from typing import Final, NamedTuple

from zetcd.commands.zetcdctl.exits import CtlError, Exit
from zetcd.common.go_text import size_text
from zetcd.messages.auth import RoleGetResponse, UserGetResponse
from zetcd.messages.base import Message
from zetcd.messages.cluster import (
    AlarmResponse,
    HashKVResponse,
    Member,
    MemberAddResponse,
    MemberListResponse,
    MemberPromoteResponse,
    MemberRemoveResponse,
    MemberUpdateResponse,
    StatusResponse,
)
from zetcd.messages.kv import ResponseHeader
from zetcd.messages.lease import LeaseRevokeResponse, LeaseTimeToLiveResponse
from zetcd.messages.limits import LimitListResponse
from zetcd.messages.request_text import printable


class Origin(NamedTuple):
    """Identifies the member that sent a response.

    etcd includes these ids in every response header, whereas the native protocol sends them once per session.
    """

    cluster_id: int = 0
    member_id: int = 0


class LeaseRevoked(NamedTuple):
    """The result of revoking a lease."""

    lease_id: int
    response: LeaseRevokeResponse


class TimeToLive(NamedTuple):
    """A lease's remaining time to live."""

    response: LeaseTimeToLiveResponse
    #: Whether the attached keys were requested.
    has_keys: bool


class Health(NamedTuple):
    """The result of an endpoint health check."""

    endpoint: str
    is_healthy: bool
    took_seconds: float
    error: str = ""


class EndpointStatus(NamedTuple):
    """The status of an endpoint."""

    endpoint: str
    origin: Origin
    response: StatusResponse


class Hash(NamedTuple):
    """The hash of an endpoint's key history."""

    endpoint: str
    origin: Origin
    response: HashKVResponse


class HealthList(NamedTuple):
    """The results of ``endpoint health``."""

    items: tuple[Health, ...]


class StatusList(NamedTuple):
    """The results of ``endpoint status``."""

    items: tuple[EndpointStatus, ...]


class HashList(NamedTuple):
    """The results of ``endpoint hashkv``."""

    items: tuple[Hash, ...]


class LeaderMoved(NamedTuple):
    """The result of a leadership transfer."""

    from_id: int
    to_id: int


class MemberAdded(NamedTuple):
    """A newly added member and the settings needed to start it."""

    name: str
    #: The peer URLs exactly as the user entered them.
    peer_urls: str
    cluster_id: int
    response: MemberAddResponse
    #: Whether the output is intended for a user who will copy the settings by hand, rather than for a script.
    is_human_readable: bool = False
    #: Whether the new member is a replacement, in which case it reuses the rest of the old member's settings.
    is_replacement: bool = False

    def initial_cluster(self) -> str:
        """Return the ``initial-cluster`` value for the new member. It names other unstarted members by their ids."""
        new = self.response.member.id
        return ",".join(
            f"{self.name if member.id == new else member.name or format(member.id, 'x')}={url}"
            for member in self.response.members
            for url in member.peer_urls
        )


class MemberChange(NamedTuple):
    """The result of a membership change for which only a confirmation is printed."""

    member_id: int
    #: A phrase describing the change, such as ``removed from``.
    done: str
    cluster_id: int
    response: MemberRemoveResponse | MemberUpdateResponse | MemberPromoteResponse


class AuthChanged(NamedTuple):
    """The result of a change to users, roles or permissions."""

    #: A human-readable description of the change.
    done: bytes
    header: ResponseHeader


class UserRoles(NamedTuple):
    """The roles granted to a user."""

    name: str
    response: UserGetResponse


class RolePermissions(NamedTuple):
    """The permissions granted to a role."""

    name: str
    response: RoleGetResponse


Printable = (
    Message
    | LeaseRevoked
    | TimeToLive
    | HealthList
    | StatusList
    | HashList
    | LeaderMoved
    | MemberAdded
    | MemberChange
    | AuthChanged
    | UserRoles
    | RolePermissions
)

_FORMATS: Final = {
    "simple": "zetcd.commands.zetcdctl.simple",
    "fields": "zetcd.commands.zetcdctl.fields",
    "json": "zetcd.commands.zetcdctl.json_output",
    "table": "zetcd.commands.zetcdctl.table",
}

LIMIT_COLUMNS: Final = (
    "limit of",
    "requests a second",
    "watches",
    "leases",
    "keys",
    "bytes",
    "written bytes a second",
    "keys a request",
    "bytes a response",
    "connections",
)


def limit_rows(response: LimitListResponse) -> list[tuple[str, ...]]:
    """Return a table row for each limit, showing its maximum values and, if known, the current usage."""
    rows: list[tuple[str, ...]] = []
    for use in response.limits:
        limit, least = use.limit, "" if use.is_counted else ">="
        prefix = limit.prefix.decode("utf-8", "backslashreplace")
        rows.append(
            (
                printable(f"user {limit.user}" if limit.user else f"prefix {prefix}"),
                str(limit.requests or ""),
                str(limit.watches or ""),
                f"{use.leases} of {limit.leases}" if limit.leases else "",
                f"{least}{use.keys} of {limit.keys}" if limit.keys else "",
                f"{least}{use.stored_bytes} of {limit.stored_bytes}" if limit.stored_bytes else "",
                str(limit.write_rate or ""),
                str(limit.request_keys or ""),
                str(limit.response_bytes or ""),
                str(limit.connections or ""),
            )
        )
    return rows


Renderer = Callable[[Printable, Origin, bool], bytes]


def renderer_of(name: str) -> Renderer:
    """Return the ``render(what, origin, is_hex)`` function for the given output format.

    Raises:
        CtlError: the output format is unknown.
    """
    module = _FORMATS.get(name)
    if module is None:
        raise CtlError("unsupported output format", Exit.BAD_FEATURE)
    render: Renderer = import_module(module).render
    return render


def unsupported(name: str) -> CtlError:
    """Return the error to raise when a result cannot be displayed in the selected output format."""
    return CtlError(f"{name} not supported as output format", Exit.BAD_FEATURE)


# --- table rows, also used by the "simple" format -------------------------------------------------

MEMBER_COLUMNS: Final = ("ID", "Status", "Name", "Peer Addrs", "Client Addrs", "Is Learner")
STATUS_COLUMNS: Final = (
    "endpoint",
    "ID",
    "version",
    "storage version",
    "db size",
    "in use",
    "percentage not in use",
    "quota",
    "is leader",
    "is learner",
    "raft term",
    "raft index",
    "raft applied index",
    "errors",
    "downgrade target version",
    "downgrade enabled",
)
HEALTH_COLUMNS: Final = ("endpoint", "health", "took", "error")
HASH_COLUMNS: Final = ("endpoint", "hash", "hash_revision")


def lower(value: bool) -> str:
    """Format a boolean the way Go does."""
    return "true" if value else "false"


def member_rows(response: MemberListResponse) -> list[tuple[str, ...]]:
    """Return the table rows for ``member list``."""
    return [_member_row(member) for member in response.members]


def _member_row(member: Member) -> tuple[str, ...]:
    return (
        f"{member.id:x}",
        "started" if member.name else "unstarted",
        printable(member.name),
        printable(",".join(member.peer_urls)),
        printable(",".join(member.client_urls)),
        lower(member.is_learner),
    )


def status_rows(statuses: StatusList) -> list[tuple[str, ...]]:
    """Return the table rows for ``endpoint status``."""
    return [_status_row(status) for status in statuses.items]


def _status_row(status: EndpointStatus) -> tuple[str, ...]:
    response = status.response
    used_percent = response.db_size_in_use * 100 // response.db_size if response.db_size else 100
    return (
        status.endpoint,
        f"{status.origin.member_id:x}",
        response.version,
        response.storage_version,
        size_text(response.db_size),
        size_text(response.db_size_in_use),
        f"{100 - used_percent}%",
        size_text(response.db_size_quota),
        lower(response.leader == status.origin.member_id),
        lower(response.is_learner),
        str(response.raft_term),
        str(response.raft_index),
        str(response.raft_applied_index),
        ", ".join(response.errors),
        "",
        "false",
    )


def alarm_lines(response: AlarmResponse) -> list[str]:
    """Return one line per alarm in etcdctl's format, including the trailing space."""
    return [
        (f"memberID:{each.member_id} " if each.member_id else "") + f"alarm:{each.alarm.name} "
        for each in response.alarms
    ]


def hash_rows(hashes: HashList) -> list[tuple[str, ...]]:
    """Return the table rows for ``endpoint hashkv``."""
    return [
        (each.endpoint, str(each.response.hash), str(each.response.hash_revision))
        for each in hashes.items
    ]
