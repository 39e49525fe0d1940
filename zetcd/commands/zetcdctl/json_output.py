"""The "json" format, which has the same field names and encoding as etcdctl's JSON output.

Byte strings are base64-encoded, numbers are plain JSON numbers, and zero values are omitted wherever etcd omits them.
As in etcdctl, lease and watch responses are modeled on the types in etcd's Go client rather than on the protobuf
definitions.
"""

from __future__ import annotations

import json
from base64 import b64encode
from collections.abc import Callable, Mapping, Sequence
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
    UserRoles,
    unsupported,
)
from zetcd.common.go_text import duration_text
from zetcd.messages.auth import AuthStatusResponse, RoleListResponse, UserListResponse
from zetcd.messages.cluster import (
    AlarmResponse,
    HashKVResponse,
    Member,
    MemberListResponse,
    StatusResponse,
)
from zetcd.messages.kv import (
    CompactionResponse,
    DeleteRangeResponse,
    Event,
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

type Json = Mapping[str, Json] | list[Json] | str | int | bool | None
type Fields = dict[str, Json]


def render(what: Printable, origin: Origin, is_hex: bool) -> bytes:
    """Render a result as a single line of JSON."""
    if isinstance(what, MemberListResponse):
        shape: Json = _members(what.header, what.members, origin, is_hex)
    elif isinstance(what, MemberChange):
        shape = _members(what.response.header, what.response.members, origin, is_hex)
    elif isinstance(what, MemberAdded):
        members = _members(what.response.header, what.response.members, origin, is_hex)
        member = _member(what.response.member, is_hex)
        shape = {"header": members["header"], "member": member, "members": members["members"]}
    else:
        shaper = _CONVERTERS.get(type(what))
        if shaper is None:
            raise unsupported("json")
        shape = shaper(what, origin)
    text = json.dumps(shape, separators=(",", ":"), ensure_ascii=False)
    # Escape these characters as Go does, so that the JSON is safe to embed in HTML.
    for character in "<>&":
        text = text.replace(character, f"\\u{ord(character):04x}")
    return text.encode() + b"\n"


def _without_zeros(**fields: Json) -> Fields:
    return {name: value for name, value in fields.items() if value not in (0, "", False, None, [])}


def _base64(value: bytes) -> str:
    return b64encode(value).decode()


def _header(header: ResponseHeader, origin: Origin) -> Fields:
    return _without_zeros(
        cluster_id=origin.cluster_id,
        member_id=origin.member_id,
        revision=header.revision,
        raft_term=header.raft_term,
    )


def _kv(kv: KeyValue) -> Fields:
    return _without_zeros(
        key=_base64(kv.key),
        create_revision=kv.create_revision,
        mod_revision=kv.mod_revision,
        version=kv.version,
        value=_base64(kv.value),
        lease=kv.lease,
    )


def _with_header(header: ResponseHeader, origin: Origin | None, **fields: Json) -> Fields:
    """Prepend a response header to the fields. ``origin`` is None for responses nested in a transaction."""
    shown: Fields = (
        _without_zeros(revision=header.revision) if origin is None else _header(header, origin)
    )
    return {"header": shown, **_without_zeros(**fields)}


def _range(response: RangeResponse, origin: Origin | None) -> Fields:
    return _with_header(
        response.header,
        origin,
        kvs=[_kv(kv) for kv in response.kvs],
        more=response.more,
        count=response.count,
    )


def _put(response: PutResponse, origin: Origin | None) -> Fields:
    prev_kv = _kv(response.prev_kv) if response.prev_kv is not None else None
    return _with_header(response.header, origin, prev_kv=prev_kv)


def _put_ttl(response: PutTTLResponse, origin: Origin) -> Fields:
    put = _put(PutResponse(response.header, response.prev_kv), origin)
    return {**put, "ID": response.id, "TTL": response.ttl}


def _delete(response: DeleteRangeResponse, origin: Origin | None) -> Fields:
    prev_kvs: list[Json] = [_kv(kv) for kv in response.prev_kvs]
    return _with_header(response.header, origin, deleted=response.deleted, prev_kvs=prev_kvs)


def _txn(response: TxnResponse, origin: Origin | None) -> Fields:
    responses: list[Json] = [{"Response": _operation(each)} for each in response.responses]
    return _with_header(response.header, origin, succeeded=response.succeeded, responses=responses)


def _operation(response: ResponseOp) -> Fields:
    if isinstance(response, RangeResponse):
        return {"response_range": _range(response, None)}
    if isinstance(response, PutResponse):
        return {"response_put": _put(response, None)}
    if isinstance(response, DeleteRangeResponse):
        return {"response_delete_range": _delete(response, None)}
    return {"response_txn": _txn(response, None)}


def _event(event: Event) -> Fields:
    fields = _without_zeros(type=int(event.type))
    fields["kv"] = _kv(event.kv)
    if event.prev_kv is not None:
        fields["prev_kv"] = _kv(event.prev_kv)
    return fields


def _watch(response: WatchResponse, origin: Origin) -> Fields:
    return {
        "Header": _header(response.header, origin),
        "Events": [_event(event) for event in response.events],
        "CompactRevision": response.compact_revision,
        "Canceled": response.canceled,
        "Created": response.created,
    }


def _grant(response: LeaseGrantResponse, origin: Origin) -> Fields:
    header = _header(response.header, origin)
    return {**header, "ID": response.id, "TTL": response.ttl, "Error": ""}


def _keep_alive(response: LeaseKeepAliveResponse, origin: Origin) -> Fields:
    return {**_header(response.header, origin), "ID": response.id, "TTL": response.ttl}


def _time_to_live(what: TimeToLive, origin: Origin) -> Fields:
    response = what.response
    return {
        **_header(response.header, origin),
        "id": response.id,
        "ttl": response.ttl,
        "granted-ttl": response.granted_ttl,
        "keys": [_base64(key) for key in response.keys] if what.has_keys else None,
    }


def _leases(response: LeaseLeasesResponse, origin: Origin) -> Fields:
    leases: list[Json] = [{"id": each} for each in response.leases]
    return {**_header(response.header, origin), "leases": leases}


def _members(
    of_response: ResponseHeader, listed: Sequence[Member], origin: Origin, is_hex: bool
) -> Fields:
    header = _header(of_response, origin)
    # etcd omits the revision from the headers of membership responses.
    header.pop("revision", None)
    if is_hex:
        header["cluster_id"] = f"{origin.cluster_id:x}"
        header["member_id"] = f"{origin.member_id:x}"
    members: list[Json] = [_member(member, is_hex) for member in listed]
    return {"header": header, "members": members}


def _member(member: Member, is_hex: bool) -> Fields:
    return _without_zeros(
        ID=f"{member.id:x}" if is_hex else member.id,
        name=member.name,
        peerURLs=list(member.peer_urls),
        clientURLs=list(member.client_urls),
        isLearner=member.is_learner,
        nativeURLs=list(member.native_urls),
    )


def _statuses(statuses: StatusList, _origin: Origin) -> list[Json]:
    return [
        {"Endpoint": each.endpoint, "Status": _status(each.response, each.origin)}
        for each in statuses.items
    ]


def _status(response: StatusResponse, origin: Origin) -> Fields:
    return _with_header(
        response.header,
        origin,
        version=response.version,
        dbSize=response.db_size,
        leader=response.leader,
        raftIndex=response.raft_index,
        raftTerm=response.raft_term,
        raftAppliedIndex=response.raft_applied_index,
        errors=list(response.errors),
        dbSizeInUse=response.db_size_in_use,
        isLearner=response.is_learner,
        storageVersion=response.storage_version,
        dbSizeQuota=response.db_size_quota,
    ) | {"downgradeInfo": {}}


def _hashes(hashes: HashList, _origin: Origin) -> list[Json]:
    return [
        {"Endpoint": each.endpoint, "HashKV": _hash(each.response, each.origin)}
        for each in hashes.items
    ]


def _hash(response: HashKVResponse, origin: Origin) -> Fields:
    return _with_header(
        response.header,
        origin,
        hash=response.hash,
        compact_revision=response.compact_revision,
        hash_revision=response.hash_revision,
    )


def _alarms(response: AlarmResponse, origin: Origin) -> Fields:
    alarms: list[Json] = [
        _without_zeros(memberID=each.member_id, alarm=int(each.alarm)) for each in response.alarms
    ]
    return _with_header(response.header, origin, alarms=alarms)


def _health(health: HealthList, _origin: Origin) -> list[Json]:
    return [
        {
            "endpoint": each.endpoint,
            "health": each.is_healthy,
            "took": duration_text(each.took_seconds),
            **_without_zeros(error=each.error),
        }
        for each in health.items
    ]


def _auth_status(response: AuthStatusResponse, origin: Origin) -> Fields:
    revision = response.auth_revision
    return _with_header(response.header, origin, enabled=response.is_enabled, authRevision=revision)


def _user(user: UserRoles, origin: Origin) -> Fields:
    return _with_header(user.response.header, origin, roles=list(user.response.roles))


def _users(response: UserListResponse, origin: Origin) -> Fields:
    return _with_header(response.header, origin, users=list(response.users))


def _role(role: RolePermissions, origin: Origin) -> Fields:
    permissions: list[Json] = [
        _without_zeros(
            permType=int(each.type), key=_base64(each.key), range_end=_base64(each.range_end)
        )
        for each in role.response.permissions
    ]
    return _with_header(role.response.header, origin, perm=permissions)


def _roles(response: RoleListResponse, origin: Origin) -> Fields:
    return _with_header(response.header, origin, roles=list(response.roles))


def _limits(response: LimitListResponse, origin: Origin) -> Fields:
    limits: list[Json] = []
    for use in response.limits:
        limit = use.limit
        shown = _without_zeros(
            user=limit.user,
            prefix=_base64(limit.prefix),
            requests=limit.requests,
            watches=limit.watches,
            leases=limit.leases,
            keys=limit.keys,
            bytes=limit.stored_bytes,
            write_rate=limit.write_rate,
            request_keys=limit.request_keys,
            response_bytes=limit.response_bytes,
            connections=limit.connections,
        )
        used: Fields = {"leases": use.leases} if limit.leases else {}
        if limit.keys or limit.stored_bytes:
            used |= {"keys": use.keys, "bytes": use.stored_bytes, "is_counted": use.is_counted}
        limits.append({**shown, **({"used": used} if used else {})})
    return _with_header(response.header, origin, limits=limits)


_Converter = Callable[[Printable, Origin], Json]
_CONVERTERS: Final = cast(
    "dict[type, _Converter]",
    {
        AlarmResponse: _alarms,
        AuthChanged: lambda changed, origin: _with_header(changed.header, origin),
        AuthStatusResponse: _auth_status,
        CompactionResponse: lambda response, origin: _with_header(response.header, origin),
        DeleteRangeResponse: _delete,
        HashList: _hashes,
        HealthList: _health,
        LeaseGrantResponse: _grant,
        LeaseKeepAliveResponse: _keep_alive,
        LeaseLeasesResponse: _leases,
        LimitListResponse: _limits,
        PutResponse: _put,
        PutTTLResponse: _put_ttl,
        RangeResponse: _range,
        LeaseRevoked: lambda revoked, origin: _with_header(revoked.response.header, origin),
        RoleListResponse: _roles,
        RolePermissions: _role,
        StatusList: _statuses,
        TimeToLive: _time_to_live,
        TxnResponse: _txn,
        UserListResponse: _users,
        UserRoles: _user,
        WatchResponse: _watch,
    },
)
