"""Tests that render every kind of result in every output format and compare it with a golden file."""

from __future__ import annotations

from pathlib import Path

import pytest

from zetcd.commands.zetcdctl.exits import CtlError, Exit
from zetcd.commands.zetcdctl.printer import (
    AuthChanged,
    EndpointStatus,
    Hash,
    HashList,
    Health,
    HealthList,
    LeaderMoved,
    LeaseRevoked,
    MemberAdded,
    MemberChange,
    Origin,
    Printable,
    RolePermissions,
    StatusList,
    TimeToLive,
    UserRoles,
    renderer_of,
)
from zetcd.messages.auth import (
    AuthStatusResponse,
    Permission,
    PermissionType,
    RoleGetResponse,
    RoleListResponse,
    UserGetResponse,
    UserListResponse,
)
from zetcd.messages.cluster import (
    AlarmMember,
    AlarmResponse,
    AlarmType,
    HashKVResponse,
    Member,
    MemberAddResponse,
    MemberListResponse,
    MemberPromoteResponse,
    MemberRemoveResponse,
    MemberUpdateResponse,
    StatusResponse,
)
from zetcd.messages.kv import (
    CompactionResponse,
    DeleteRangeResponse,
    Event,
    EventType,
    KeyValue,
    PutResponse,
    RangeResponse,
    ResponseHeader,
    TxnResponse,
)
from zetcd.messages.lease import (
    LeaseGrantResponse,
    LeaseKeepAliveResponse,
    LeaseLeasesResponse,
    LeaseRevokeResponse,
    LeaseTimeToLiveResponse,
)
from zetcd.messages.limits import Limit, LimitListResponse, LimitUse
from zetcd.messages.watch import WatchResponse

GOLDEN = Path(__file__).parents[3] / "testdata" / "ctl"
FORMATS = ("simple", "fields", "json", "table")

ORIGIN = Origin(0xC1, 0xA1)
OTHER = Origin(0xC1, 0xA2)
HEADER = ResponseHeader(12, 3)
KV = KeyValue(b"k", 5, 9, 3, b"v\n\xff<&>", 0x1F)
BEFORE = KeyValue(b"k", 5, 8, 2, b"old")
RANGE = RangeResponse(HEADER, (KV, KeyValue(b"l", 7, 7, 1, b"")), more=True, count=5)
DELETED = DeleteRangeResponse(HEADER, 1, (BEFORE,))
STATUS = StatusResponse(
    HEADER,
    "0.1.0",
    20_480,
    0xA1,
    100,
    3,
    99,
    (),
    8_192,
    storage_version="3.6",
    db_size_quota=2 << 30,
)
LAGGING = StatusResponse(
    HEADER, "0.1.0", 0, 0, 100, 3, 9, ("etcdserver: no leader",), is_learner=True
)

MEMBER_HEADER = ResponseHeader(0, 3)
LEARNER = Member(0xA2, "", ("tcp://i:2380",), is_learner=True)
ADDED = MemberAddResponse(
    MEMBER_HEADER,
    Member(0xA2, "", ("tcp://i:2380",)),
    (Member(0xA1, "node0", ("tcp://h:1",)), Member(0xA2, "", ("tcp://i:2380",))),
)
SHOWN: dict[str, Printable] = {
    "put": PutResponse(HEADER),
    "put with the previous pair": PutResponse(HEADER, BEFORE),
    "get": RANGE,
    "get of nothing": RangeResponse(HEADER),
    "del": DELETED,
    "del of nothing": DeleteRangeResponse(HEADER),
    "txn that succeeded": TxnResponse(HEADER, True, (PutResponse(HEADER), RANGE, DELETED)),
    "txn that failed, nested": TxnResponse(
        HEADER, False, (TxnResponse(HEADER, True, (PutResponse(HEADER),)),)
    ),
    "compaction": CompactionResponse(HEADER),
    "watch": WatchResponse(
        HEADER,
        2,
        0,
        events=(
            Event(EventType.PUT, KV, BEFORE),
            Event(EventType.DELETE, KeyValue(b"k", mod_revision=12)),
        ),
    ),
    "lease grant": LeaseGrantResponse(HEADER, 0x1F, 10),
    "lease revoke": LeaseRevoked(0x1F, LeaseRevokeResponse(HEADER)),
    "lease keep-alive": LeaseKeepAliveResponse(HEADER, 0x1F, 10),
    "lease timetolive": TimeToLive(LeaseTimeToLiveResponse(HEADER, 0x1F, 7, 10), False),
    "lease timetolive with keys": TimeToLive(
        LeaseTimeToLiveResponse(HEADER, 0x1F, 7, 10, (b"a", b"b")), True
    ),
    "lease timetolive of an expired one": TimeToLive(
        LeaseTimeToLiveResponse(HEADER, 0x1F, -1), False
    ),
    "lease list": LeaseLeasesResponse(HEADER, (0x1F, 0x20)),
    "member list": MemberListResponse(
        HEADER,
        (
            Member(
                0xA1,
                "node0",
                ("tcp://h:1",),
                ("http://h:2", "http://h:3"),
                native_urls=("tcp://h:4",),
            ),
            Member(0xA2, "", ("tcp://i:2380",), is_learner=True),
        ),
    ),
    "member add": MemberAdded("new", "tcp://i:2380", 0xC1, ADDED),
    "member add of a learner": MemberAdded(
        "new",
        "tcp://i:2380",
        0xC1,
        MemberAddResponse(MEMBER_HEADER, LEARNER, (*ADDED.members[:1], LEARNER)),
    ),
    "member remove": MemberChange(
        0xA2, "removed from", 0xC1, MemberRemoveResponse(MEMBER_HEADER, ADDED.members[:1])
    ),
    "member update": MemberChange(
        0xA2, "updated in", 0xC1, MemberUpdateResponse(MEMBER_HEADER, ADDED.members)
    ),
    "member promote": MemberChange(
        0xA2, "promoted in", 0xC1, MemberPromoteResponse(MEMBER_HEADER, ADDED.members)
    ),
    "endpoint status": StatusList(
        (EndpointStatus("tcp://h:4", ORIGIN, STATUS), EndpointStatus("tcp://i:4", OTHER, LAGGING))
    ),
    "endpoint health": HealthList(
        (
            Health("tcp://h:4", True, 0.0025),
            Health("tcp://i:4", False, 5.0, "etcdserver: no leader"),
        )
    ),
    "endpoint hashkv": HashList(
        (Hash("tcp://h:4", ORIGIN, HashKVResponse(HEADER, 123_456, 4, 12)),)
    ),
    "alarm list": AlarmResponse(
        HEADER, (AlarmMember(0xA1, AlarmType.NOSPACE), AlarmMember(0, AlarmType.CORRUPT))
    ),
    "alarm list without any": AlarmResponse(HEADER),
    "move-leader": LeaderMoved(0xA1, 0xA2),
    "auth status": AuthStatusResponse(HEADER, True, 7),
    "auth status while off": AuthStatusResponse(HEADER),
    "role add": AuthChanged(b"Role r created", HEADER),
    "role get": RolePermissions(
        "r",
        RoleGetResponse(
            HEADER,
            (
                Permission(PermissionType.READ, b"/x/", b"/x0"),
                Permission(PermissionType.READWRITE, b"a"),
                Permission(PermissionType.WRITE, b"b", b"d"),
                Permission(PermissionType.READWRITE, b"z", b"\0"),
            ),
        ),
    ),
    "role get root": RolePermissions(
        "root", RoleGetResponse(HEADER, (Permission(PermissionType.READWRITE, b"", b"\0"),))
    ),
    "role list": RoleListResponse(HEADER, ("r", "s")),
    "limit list": LimitListResponse(
        HEADER,
        (
            LimitUse(Limit("u", requests=100, watches=20, leases=5), 3),
            LimitUse(Limit("v", leases=5, keys=7, write_rate=1024), 1, 2, 30),
            LimitUse(Limit(prefix=b"/x/", keys=9, stored_bytes=99), 0, 4, 50, is_counted=False),
            LimitUse(Limit(prefix=b"/y/", watches=9)),
        ),
    ),
    "user get": UserRoles("u", UserGetResponse(HEADER, ("r", "s"))),
    "user get without roles": UserRoles("u", UserGetResponse(HEADER)),
    "user list": UserListResponse(HEADER, ("u", "v")),
}


def rendered(name: str) -> str:
    """Render all sample results in the given format, each under its title, with non-UTF-8 bytes escaped."""
    render = renderer_of(name)
    parts = []
    for title, what in SHOWN.items():
        try:
            text = render(what, ORIGIN, False).decode("utf-8", "backslashreplace")
        except CtlError as error:
            text = f"Error: {error} (exit code {error.code})\n"
        parts.append(f"# {title}\n{text}")
    return "\n".join(parts)


@pytest.mark.parametrize("name", FORMATS)
def test_output_is_as_the_golden_file_says(name: str, rewrite: bool) -> None:
    path = GOLDEN / f"output_{name}.txt"
    text = rendered(name)
    if rewrite:
        path.write_text(text)
    assert text == path.read_text()


def test_hex_shows_every_byte_of_keys_and_values() -> None:
    assert (
        renderer_of("simple")(PutResponse(HEADER, BEFORE), ORIGIN, True)
        == b"OK\n\\x6b\n\\x6f\\x6c\\x64\n"
    )


def test_hex_shows_ids_of_members_in_hexadecimal() -> None:
    output = renderer_of("json")(SHOWN["member list"], ORIGIN, True)
    assert b'"cluster_id":"c1","member_id":"a1"' in output
    assert b'"ID":"a2"' in output


def test_a_format_that_does_not_exist_is_a_bad_feature() -> None:
    with pytest.raises(CtlError) as caught:
        renderer_of("protobuf")
    assert caught.value.code == Exit.BAD_FEATURE
