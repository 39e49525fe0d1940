"""The "fields" output format, which prints one field per line and quotes byte strings as Go does."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Final, cast

from zetcd.commands.zetcdctl.printer import (
    AuthChanged,
    HashList,
    HealthList,
    LeaseRevoked,
    MemberAdded,
    MemberChange,
    Origin,
    Printable,
    RolePermissions,
    StatusList,
    TimeToLive,
    lower,
    unsupported,
)
from zetcd.common.go_text import duration_text, quote
from zetcd.messages.auth import PermissionType, RoleListResponse
from zetcd.messages.cluster import AlarmResponse, Member, MemberListResponse
from zetcd.messages.kv import (
    CompactionResponse,
    DeleteRangeResponse,
    EventType,
    KeyValue,
    PutResponse,
    PutTTLResponse,
    RangeResponse,
    ResponseHeader,
    ResponseOp,
    TxnResponse,
)
from zetcd.messages.lease import LeaseGrantResponse, LeaseKeepAliveResponse, LeaseLeasesResponse
from zetcd.messages.limits import LimitListResponse
from zetcd.messages.watch import WatchResponse

#: The empty origin used for nested responses. Only the top-level response identifies the member.
_NESTED: Final = Origin()


def render(what: Printable, origin: Origin, _is_hex: bool) -> bytes:
    """Render a result in the "fields" format."""
    writer = _WRITERS.get(type(what))
    if writer is None:
        raise unsupported("fields")
    return "".join(f"{line}\n" for line in writer(what, origin)).encode("utf-8", "surrogateescape")


def _line(name: str, value: object) -> str:
    shown = lower(value) if isinstance(value, bool) else value
    return f'"{name}" : {shown}'


def _header(header: ResponseHeader, origin: Origin) -> list[str]:
    return [
        _line("ClusterID", origin.cluster_id),
        _line("MemberID", origin.member_id),
        _line("Revision", header.revision),
        _line("RaftTerm", 0 if origin is _NESTED else header.raft_term),
    ]


def _kv(prefix: str, kv: KeyValue) -> list[str]:
    return [
        _line(f"{prefix}Key", quote(kv.key)),
        _line(f"{prefix}CreateRevision", kv.create_revision),
        _line(f"{prefix}ModRevision", kv.mod_revision),
        _line(f"{prefix}Version", kv.version),
        _line(f"{prefix}Value", quote(kv.value)),
        _line(f"{prefix}Lease", kv.lease),
    ]


def _range(response: RangeResponse, origin: Origin) -> list[str]:
    lines = _header(response.header, origin)
    for kv in response.kvs:
        lines.extend(_kv("", kv))
    return [*lines, _line("More", response.more), _line("Count", response.count)]


def _put(response: PutResponse, origin: Origin) -> list[str]:
    lines = _header(response.header, origin)
    return lines + _kv("Prev", response.prev_kv) if response.prev_kv else lines


def _put_ttl(response: PutTTLResponse, origin: Origin) -> list[str]:
    lines = _put(PutResponse(response.header, response.prev_kv), origin)
    return [*lines, _line("ID", response.id), _line("TTL", response.ttl)]


def _delete(response: DeleteRangeResponse, origin: Origin) -> list[str]:
    lines = [*_header(response.header, origin), _line("Deleted", response.deleted)]
    for kv in response.prev_kvs:
        lines.extend(_kv("Prev", kv))
    return lines


def _txn(response: TxnResponse, origin: Origin) -> list[str]:
    lines = [*_header(response.header, origin), _line("Succeeded", response.succeeded)]
    for each in response.responses:
        lines.extend(_operation(each))
    return lines


def _operation(response: ResponseOp) -> list[str]:
    if isinstance(response, RangeResponse):
        return _range(response, _NESTED)
    if isinstance(response, PutResponse):
        return _put(response, _NESTED)
    if isinstance(response, DeleteRangeResponse):
        return _delete(response, _NESTED)
    return _txn(response, _NESTED)


def _watch(response: WatchResponse, origin: Origin) -> list[str]:
    lines = _header(response.header, origin)
    for event in response.events:
        lines.append(_line("Type", EventType(event.type).name))
        if event.prev_kv is not None:
            lines.extend(_kv("Prev", event.prev_kv))
        lines.extend(_kv("", event.kv))
    return lines


def _lease(response: LeaseGrantResponse | LeaseKeepAliveResponse, origin: Origin) -> list[str]:
    lines = _header(response.header, origin)
    return [*lines, _line("ID", response.id), _line("TTL", response.ttl)]


def _time_to_live(what: TimeToLive, origin: Origin) -> list[str]:
    response = what.response
    return [
        *_header(response.header, origin),
        _line("ID", response.id),
        _line("TTL", response.ttl),
        _line("GrantedTTL", response.granted_ttl),
        *(_line("Key", quote(key)) for key in response.keys),
    ]


def _leases(response: LeaseLeasesResponse, origin: Origin) -> list[str]:
    return [*_header(response.header, origin), *(_line("ID", each) for each in response.leases)]


def _members(response: MemberListResponse, origin: Origin) -> list[str]:
    return [*_header(response.header, origin), *_member_lines(response.members)]


def _member_lines(members: Iterable[Member]) -> list[str]:
    lines: list[str] = []
    for member in members:
        lines.append(_line("ID", member.id))
        lines.append(_line("Name", quote(member.name)))
        lines.extend(_line("PeerURL", quote(url)) for url in member.peer_urls)
        lines.extend(_line("ClientURL", quote(url)) for url in member.client_urls)
        lines.append(_line("IsLearner", member.is_learner))
        lines.append("")
    return lines


def _member_added(added: MemberAdded, origin: Origin) -> list[str]:
    response = added.response
    lines = [*_header(response.header, origin), _line("AddedID", response.member.id)]
    return lines + _member_lines(response.members)


def _member_changed(change: MemberChange, origin: Origin) -> list[str]:
    response = change.response
    return [*_header(response.header, origin), *_member_lines(response.members)]


def _statuses(statuses: StatusList, _origin: Origin) -> list[str]:
    lines: list[str] = []
    for status in statuses.items:
        response = status.response
        lines.extend(_header(response.header, status.origin))
        lines.append(_line("Version", quote(response.version)))
        lines.append(_line("StorageVersion", quote(response.storage_version)))
        lines.append(_line("DBSize", response.db_size))
        lines.append(_line("DBSizeInUse", response.db_size_in_use))
        lines.append(_line("DBSizeQuota", response.db_size_quota))
        lines.append(_line("Leader", response.leader))
        lines.append(_line("IsLearner", response.is_learner))
        lines.append(_line("RaftIndex", response.raft_index))
        lines.append(_line("RaftTerm", response.raft_term))
        lines.append(_line("RaftAppliedIndex", response.raft_applied_index))
        lines.append(_line("Errors", f"[{' '.join(response.errors)}]"))
        lines.append(_line("Endpoint", quote(status.endpoint)))
        # These fields refer to etcd version downgrades. They are constant because the etcd version that zetcd reports
        # never changes.
        lines.append(_line("DowngradeTargetVersion", quote("")))
        lines.append(_line("DowngradeEnabled", value=False))
        lines.append("")
    return lines


def _hashes(hashes: HashList, _origin: Origin) -> list[str]:
    lines: list[str] = []
    for each in hashes.items:
        lines.extend(_header(each.response.header, each.origin))
        lines.append(_line("Endpoint", quote(each.endpoint)))
        lines.append(_line("Hash", each.response.hash))
        lines.append(_line("HashRevision", each.response.hash_revision))
        lines.append("")
    return lines


def _health(health: HealthList, _origin: Origin) -> list[str]:
    lines: list[str] = []
    for each in health.items:
        lines.append(_line("Endpoint", quote(each.endpoint)))
        lines.append(_line("Health", each.is_healthy))
        lines.append(_line("Took", quote(duration_text(each.took_seconds))))
        lines.append(_line("Error", quote(each.error)))
        lines.append("")
    return lines


def _alarms(response: AlarmResponse, origin: Origin) -> list[str]:
    lines = _header(response.header, origin)
    for each in response.alarms:
        lines.append(_line("MemberID", each.member_id))
        lines.append(_line("AlarmType", each.alarm.name))
        lines.append("")
    return lines


def _role(role: RolePermissions, origin: Origin) -> list[str]:
    lines = _header(role.response.header, origin)
    for each in role.response.permissions:
        lines.append(_line("PermType", f" {PermissionType(each.type).name}"))
        lines.append(_line("Key", quote(each.key)))
        lines.append(_line("RangeEnd", quote(each.range_end)))
    return lines


def _roles(response: RoleListResponse, origin: Origin) -> list[str]:
    names = "".join(f" {quote(each)}" for each in response.roles)
    return [*_header(response.header, origin), f'"Roles" :{names}']


def _limits(response: LimitListResponse, origin: Origin) -> list[str]:
    lines = _header(response.header, origin)
    for use in response.limits:
        limit = use.limit
        lines.append(_line("User", quote(limit.user)))
        lines.append(_line("Prefix", quote(limit.prefix)))
        for name, allowed, used in (
            ("Requests", limit.requests, None),
            ("Watches", limit.watches, None),
            ("Leases", limit.leases, use.leases),
            ("Keys", limit.keys, use.keys),
            ("Bytes", limit.stored_bytes, use.stored_bytes),
            ("WriteRate", limit.write_rate, None),
            ("RequestKeys", limit.request_keys, None),
            ("ResponseBytes", limit.response_bytes, None),
            ("Connections", limit.connections, None),
        ):
            if allowed:
                lines.append(_line(name, allowed))
                lines += [] if used is None else [_line(f"Used{name}", used)]
    return lines


_Writer = Callable[[Printable, Origin], list[str]]
_WRITERS: Final = cast(
    "dict[type, _Writer]",
    {
        AlarmResponse: _alarms,
        AuthChanged: lambda changed, origin: _header(changed.header, origin),
        CompactionResponse: lambda response, origin: _header(response.header, origin),
        DeleteRangeResponse: _delete,
        HashList: _hashes,
        HealthList: _health,
        LeaseGrantResponse: _lease,
        LeaseKeepAliveResponse: _lease,
        LeaseLeasesResponse: _leases,
        LimitListResponse: _limits,
        MemberAdded: _member_added,
        MemberChange: _member_changed,
        MemberListResponse: _members,
        PutResponse: _put,
        PutTTLResponse: _put_ttl,
        RangeResponse: _range,
        LeaseRevoked: lambda revoked, origin: _header(revoked.response.header, origin),
        RoleListResponse: _roles,
        RolePermissions: _role,
        StatusList: _statuses,
        TimeToLive: _time_to_live,
        TxnResponse: _txn,
        WatchResponse: _watch,
    },
)
