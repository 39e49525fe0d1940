"""Tests that limits are enforced in log order.

All members reject the same requests, even after a restart.
"""

from __future__ import annotations

import pytest

from tests.unit.core.apply.machine import Machine
from tests.wording import mentions
from zetcd.core.apply.auth_tables import AuthTables
from zetcd.core.apply.limits import Limits
from zetcd.core.apply.tables import Identity, initialise
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.usage import SLICE_KEYS, UsageCounter
from zetcd.errors import InvalidArgument, LimitReached
from zetcd.messages.auth import (
    AuthDisableRequest,
    AuthEnableRequest,
    Caller,
    Permission,
    PermissionType,
    RoleAddRequest,
    RoleGrantPermissionRequest,
    UserAddRequest,
    UserDeleteRequest,
    UserGrantRoleRequest,
    UserRevokeRoleRequest,
)
from zetcd.messages.base import Message
from zetcd.messages.client import ErrorBody
from zetcd.messages.codec import decoder_of
from zetcd.messages.kv import (
    CompactionRequest,
    DeleteRangeRequest,
    PutRequest,
    PutResponse,
    PutTTLRequest,
    PutTTLResponse,
    TxnRequest,
    TxnResponse,
)
from zetcd.messages.lease import (
    LeaseExpireRequest,
    LeaseGrantRequest,
    LeaseGrantResponse,
    LeaseRevokeRequest,
)
from zetcd.messages.limits import (
    ExtendedLimitSetRequest,
    Holder,
    Limit,
    LimitSetRequest,
    LimitSetResponse,
)
from zetcd.messages.node import Proposal

AL = Caller("al", 99)
ROOT = Caller("root", 99)
OF_AL = ("al", b"")
BELOW_A = LimitSetRequest(Limit(prefix=b"/a/", keys=2, stored_bytes=20))


def refusal(answer: Message) -> str:
    assert isinstance(answer, ErrorBody), answer
    assert answer.number == LimitReached.number
    return answer.detail


def used(machine: Machine, holder: Holder = ("", b"/a/")) -> tuple[int, int]:
    with machine.backend.read() as transaction:
        use = AuthTables(transaction).usages()[holder]
    assert use.resume_key is None
    return use.keys, use.stored_bytes


def test_keys_below_a_prefix(machine: Machine) -> None:
    machine.ask(PutRequest(b"/a/1", b"1"), PutRequest(b"/b/1"), BELOW_A)
    assert used(machine) == (1, 5)
    assert isinstance(machine.ask_one(PutRequest(b"/a/2")), PutResponse)
    for request in (
        PutRequest(b"/a/3"),
        PutTTLRequest(b"/a/3", b"", 9, id=7),
        TxnRequest((), (TxnRequest((), (PutRequest(b"/a/3"),)),)),
    ):
        assert mentions(refusal(machine.ask_one(request)), "2 of 2 keys", "/a/", "1 more")
    assert 7 not in machine.lessor.leases
    assert isinstance(machine.ask_one(PutRequest(b"/b/2")), PutResponse)
    exchange = TxnRequest((), (DeleteRangeRequest(b"/a/1"), PutRequest(b"/a/3", b"123")))
    assert isinstance(machine.ask_one(exchange), TxnResponse)
    assert used(machine) == (2, 11)


def test_bytes_below_a_prefix_are_those_of_the_newest_values(machine: Machine) -> None:
    machine.ask(BELOW_A, PutRequest(b"/a/1", bytes(16)), PutRequest(b"/a/1", bytes(16)))
    assert used(machine) == (1, 20)
    assert "20 of 20 bytes" in refusal(machine.ask_one(PutRequest(b"/a/1", bytes(17))))
    machine.ask(PutRequest(b"/a/1"))
    assert used(machine) == (1, 4)


def test_counts_outlive_a_restart_and_change_with_leases(machine: Machine) -> None:
    machine.ask(BELOW_A, LeaseGrantRequest(9, 1), LeaseGrantRequest(9, 2))
    machine.ask(PutRequest(b"/a/1", lease=1), PutRequest(b"/a/2", lease=2))
    machine.restart()
    refusal(machine.ask_one(PutRequest(b"/a/3")))
    machine.apply(machine.entry(LeaseRevokeRequest(1), LeaseExpireRequest((2,), machine.term)))
    assert used(machine) == (0, 0)


def test_a_limit_is_replaced_and_removed(machine: Machine) -> None:
    first, second = BELOW_A.limit, Limit(prefix=b"/a/", keys=1)
    requests = (
        BELOW_A,
        PutRequest(b"/a/1"),
        LimitSetRequest(second),
        PutRequest(b"/a/2"),
        LimitSetRequest(Limit(prefix=b"/a/")),
        PutRequest(b"/a/2"),
        LimitSetRequest(Limit(prefix=b"/a/")),
    )
    answers = [machine.ask_one(each) for each in requests]
    before = [each.before for each in answers if isinstance(each, LimitSetResponse)]
    assert before == [None, first, second, None]
    assert [isinstance(each, ErrorBody) for each in answers] == [False] * 3 + [True] + [False] * 3
    with machine.backend.read() as transaction:
        assert not AuthTables(transaction).usages()


def test_leases_of_a_user(machine: Machine) -> None:
    machine.ask(
        *(
            each
            for name in ("root", "al")
            for each in (
                UserAddRequest(name, password_hash=b"h"),
                UserGrantRoleRequest(name, "root"),
            )
        ),
        LimitSetRequest(Limit("al", leases=2)),
        LeaseGrantRequest(9, 1),
        AuthEnableRequest(b"key"),
    )
    own = (LeaseGrantRequest(9, 2), PutTTLRequest(b"k", b"", 9, id=3))
    assert not [each for each in machine.ask(*own, callers=(AL,)) if isinstance(each, ErrorBody)]
    machine.restart()
    more, again, another = machine.ask(
        LeaseGrantRequest(9, 4),
        # This key already has a lease, which the new lease replaces.
        PutTTLRequest(b"k", b"", 9, id=5),
        PutTTLRequest(b"l", b"", 9, id=6),
        callers=(AL,),
    )
    assert mentions(refusal(more), "user al", "2 of 2 leases")
    refusal(another)
    assert isinstance(again, PutTTLResponse)
    [others] = machine.ask(LeaseGrantRequest(9, 4), callers=(Caller("root", 99),))
    assert isinstance(others, LeaseGrantResponse)
    machine.ask(LeaseRevokeRequest(2), callers=(AL,))
    [free] = machine.ask(LeaseGrantRequest(9, 2), callers=(AL,))
    assert isinstance(free, LeaseGrantResponse)


def grant(kind: PermissionType, key: bytes, range_end: bytes = b"") -> Proposal:
    return RoleGrantPermissionRequest("r", Permission(kind, key, range_end))


@pytest.fixture
def team(machine: Machine) -> Machine:
    """Return a store in which user al may write to /a/ and to key k, and is one key below the limit."""
    machine.ask(
        *(PutRequest(key) for key in (b"/a/1", b"/b/1", b"k2")),
        UserAddRequest("root"),
        UserGrantRoleRequest("root", "root"),
        UserAddRequest("al"),
        RoleAddRequest("r"),
        UserGrantRoleRequest("al", "r"),
        grant(PermissionType.READWRITE, b"/a/", b"/a0"),
        grant(PermissionType.WRITE, b"/a/1"),
        grant(PermissionType.WRITE, b"k"),
        grant(PermissionType.READ, b"/b/", b"/b0"),
        ExtendedLimitSetRequest(Limit("al", keys=2, stored_bytes=20)),
        AuthEnableRequest(b"key"),
    )
    return machine


def test_keys_and_bytes_of_a_user_are_what_the_user_may_write(team: Machine) -> None:
    team.ask(PutRequest(b"k"), callers=(AL,))
    assert used(team, OF_AL) == (2, 5)
    team.restart()
    *more, larger = team.ask(
        PutRequest(b"/a/2"),
        PutTTLRequest(b"/a/2", b"", 9, id=7),
        TxnRequest((), (PutRequest(b"/a/2"),)),
        PutRequest(b"k", bytes(16)),
        callers=(AL,),
    )
    assert all(mentions(refusal(each), "2 of 2 keys", "user al") for each in more)
    assert mentions(refusal(larger), "5 of 20 bytes", "user al", "16 more")


def test_the_limit_of_a_user_refuses_nobody_else(team: Machine) -> None:
    team.ask(PutRequest(b"/a/2"), PutRequest(b"/a/3"), callers=(ROOT,))
    assert used(team, OF_AL) == (3, 12)


def test_the_keys_of_a_user_follow_the_roles(team: Machine) -> None:
    for request, expected in (
        (grant(PermissionType.WRITE, b"/b/", b"/b0"), (2, 8)),
        (UserRevokeRoleRequest("al", "r"), (0, 0)),
        (UserGrantRoleRequest("al", "root"), (3, 10)),
    ):
        team.ask(request, callers=(ROOT,))
        assert used(team, OF_AL) == expected
    team.ask(UserDeleteRequest("al"), callers=(ROOT,))
    with team.backend.read() as transaction:
        assert not AuthTables(transaction).usages()


def test_an_entry_of_an_earlier_member_has_the_same_result_as_there(machine: Machine) -> None:
    _, _, refused = machine.ask(
        UserAddRequest("al"),
        LimitSetRequest(Limit("al", requests=1, write_rate=9)),
        LimitSetRequest(Limit("al", keys=1)),
    )
    assert isinstance(refused, ErrorBody)
    assert refused.number == InvalidArgument.number
    with machine.backend.read() as transaction:
        assert transaction.table(Table.AUTH).get(b"mal") == b"\x97\xa2al\xc4\0\1\0\0\0\0"


def test_the_limit_of_a_user_goes_with_him(machine: Machine) -> None:
    machine.ask(UserAddRequest("al"), LimitSetRequest(Limit("al", leases=1)))
    machine.ask(UserDeleteRequest("al"))
    with machine.backend.read() as transaction:
        assert not list(AuthTables(transaction).limits())


def test_a_program_that_knows_no_limits_refuses_a_store_with_limits(machine: Machine) -> None:
    def version() -> int:
        with machine.backend.read() as transaction:
            packed = transaction.table(Table.META).get(b"identity")
        assert packed is not None
        return decoder_of(Identity).decode(packed).schema_version

    def after(*requests: Proposal) -> int:
        machine.ask(*requests)
        return version()

    assert after(PutRequest(b"a")) == 1
    assert after(ExtendedLimitSetRequest(Limit(prefix=b"/a/", write_rate=1))) == 4
    assert after(BELOW_A) == 2
    assert after(AuthDisableRequest()) == 2
    assert after(LimitSetRequest(Limit(prefix=b"/a/"))) == 1
    assert not initialise(machine.backend, Identity(9, 1), ())


@pytest.mark.slow
@pytest.mark.parametrize(("kind", "keys"), [(LimitSetRequest, 0), (ExtendedLimitSetRequest, 1)])
def test_only_version_2_of_the_log_skips_compacted_tombstones(
    machine: Machine, kind: type[LimitSetRequest], keys: int
) -> None:
    machine.ask(*(PutRequest(b"/a/%05d" % each) for each in range(SLICE_KEYS)))
    _, last = machine.ask(DeleteRangeRequest(b"/a/", b"/a0"), PutRequest(b"/a/z"))
    assert isinstance(last, PutResponse)
    machine.ask(CompactionRequest(last.header.revision), kind(BELOW_A.limit))
    with machine.backend.read() as transaction:
        packed = transaction.table(Table.AUTH).get(b"n/a/")
    assert packed is not None
    # The record has three fields, matching the format that earlier releases use.
    assert packed[:2] == bytes([0x93, keys])


def test_the_rule_of_a_count_is_stored_with_it(machine: Machine) -> None:
    machine.ask(*(PutRequest(b"/a/%05d" % each) for each in range(SLICE_KEYS)))
    machine.ask(ExtendedLimitSetRequest(BELOW_A.limit))
    assert loaded(machine)[0].skips_compacted


def test_users_with_the_same_roles_share_their_spans(team: Machine) -> None:
    limit = ExtendedLimitSetRequest(Limit("bo", keys=1))
    team.ask(UserAddRequest("bo"), UserGrantRoleRequest("bo", "r"), limit, callers=(ROOT,))
    al, bo = loaded(team)
    assert al.spans is bo.spans


def loaded(machine: Machine) -> list[UsageCounter]:
    with machine.backend.read() as transaction:
        usage = Limits(AuthTables(transaction)).usage
    assert usage is not None
    return usage.counters
