"""Tests that writes are authorized in log order, and that restarts and replays yield the same permissions."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from random import Random

import pytest

from tests.unit.core.apply.machine import NODE_ID, Machine
from tests.unit.core.apply.sample_users import NOW, set_up
from tests.unit.core.auth.cast import BOTH, by
from zetcd.core.apply import Applier, ApplierOptions, Identity, adopt
from zetcd.core.apply.auth_tables import AuthTables
from zetcd.core.apply.lease_queries import LeaseQueries
from zetcd.core.auth import Permissions
from zetcd.core.lease import Lessor
from zetcd.core.mvcc.view import View
from zetcd.errors import (
    AuthOldRevision,
    LeaseNotFound,
    PermissionDenied,
    UserEmpty,
    UserNotFound,
    ZetcdError,
)
from zetcd.gateway.auth.simple_tokens import SimpleTokens
from zetcd.messages.auth import (
    AuthDisableRequest,
    AuthEnableRequest,
    Caller,
    Permission,
    RoleAddRequest,
    RoleDeleteRequest,
    RoleGrantPermissionRequest,
    RoleRevokePermissionRequest,
    UserAddRequest,
    UserAddResponse,
    UserChangePasswordRequest,
    UserDeleteRequest,
    UserGrantRoleRequest,
    UserRevokeRoleRequest,
)
from zetcd.messages.base import Message
from zetcd.messages.client import ErrorBody
from zetcd.messages.cluster import AlarmAction, AlarmRequest, AlarmType, Member, PublishRequest
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.kv import (
    CompactionRequest,
    DeleteRangeRequest,
    PutRequest,
    RangeRequest,
    ResponseHeader,
    TxnRequest,
)
from zetcd.messages.lease import (
    LeaseExpireRequest,
    LeaseGrantRequest,
    LeaseKeepAliveRequest,
    LeaseKeepAliveResponse,
    LeaseRevokeRequest,
    LeaseTimeToLiveRequest,
    LeaseTimeToLiveResponse,
)
from zetcd.messages.limits import Limit, LimitSetRequest, StoredUsage
from zetcd.messages.node import ActorRole, LeaderInfo, LeaderQuery, Origin, Proposal, Role
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.lmdb.backend import LmdbBackend
from zetcd.runtime.lmdb.checkpoint import LmdbSource

_ANSWERS = decoder_of(tuple[LeaseKeepAliveResponse | LeaseTimeToLiveResponse | ErrorBody, ...])
MAP_BYTES = 1 << 24
LIMIT = Limit(prefix=b"/w/", keys=5)


@pytest.fixture
def machine() -> Machine:
    machine = Machine()
    answers = machine.ask(*set_up())
    assert not [each for each in answers if isinstance(each, ErrorBody)]
    return machine


def outcome(machine: Machine, user: str, request: Proposal) -> int:
    """Execute a request as the given user, and return the error number, or 0 on success."""
    [answer] = machine.ask(request, callers=(by(user, NOW),))
    return answer.number if isinstance(answer, ErrorBody) else 0


def keys(machine: Machine) -> list[bytes]:
    with machine.backend.read() as transaction:
        view = View(transaction)
        return [key for key in (b"/w/1", b"bar", b"foo") if view.get(key) is not None]


CASES: list[tuple[str, Proposal, type[ZetcdError] | None]] = [
    ("al", PutRequest(b"foo"), None),
    ("al", PutRequest(b"bar"), PermissionDenied),
    ("", PutRequest(b"foo"), UserEmpty),
    ("da", PutRequest(b"\xff\xff"), None),
    ("da", PutRequest(b"x"), PermissionDenied),
    ("bo", PutRequest(b"/w/1"), None),
    ("bo", PutRequest(b"/w/1", prev_kv=True), PermissionDenied),
    ("bo", PutRequest(b"/w/1", ignore_value=True), None),
    ("al", PutRequest(b"foo", lease=1), PermissionDenied),
    ("al", PutRequest(b"foo", lease=2), None),
    ("al", PutRequest(b"foo", lease=9), LeaseNotFound),
    ("bo", DeleteRangeRequest(b"/w/", b"/w0"), None),
    ("bo", DeleteRangeRequest(b"/w/", b"/w0", prev_kv=True), PermissionDenied),
    ("al", TxnRequest(failure=(RangeRequest(b"bar"),)), PermissionDenied),
    ("al", TxnRequest(success=(PutRequest(b"foo", lease=1),)), PermissionDenied),
    ("", TxnRequest(), UserEmpty),
    ("ev", TxnRequest(), None),
    ("al", CompactionRequest(2), PermissionDenied),
    ("", CompactionRequest(2), UserEmpty),
    ("root", CompactionRequest(2), None),
    ("", LeaseGrantRequest(60, 4), UserEmpty),
    ("ev", LeaseGrantRequest(60, 4), None),
    ("al", LeaseRevokeRequest(1), PermissionDenied),
    ("al", LeaseRevokeRequest(2), None),
    ("al", LeaseRevokeRequest(3), None),
    ("al", LeaseRevokeRequest(9), LeaseNotFound),
    ("ev", AlarmRequest(), None),
    ("ev", AlarmRequest(AlarmAction.DEACTIVATE), PermissionDenied),
    ("root", AlarmRequest(AlarmAction.DEACTIVATE), None),
    ("al", AuthDisableRequest(), PermissionDenied),
    ("al", UserAddRequest("new"), PermissionDenied),
    ("", UserAddRequest("new"), UserEmpty),
    ("gone", UserAddRequest("new"), UserNotFound),
    ("adm", UserAddRequest("new"), None),
    ("al", UserChangePasswordRequest("al"), PermissionDenied),
    # This request is internal to the node, so no client may send it.
    ("root", LeaseExpireRequest((1,), 1), PermissionDenied),
]


@pytest.mark.parametrize(("user", "request_", "error"), CASES)
def test_who_may_write_what(
    machine: Machine, user: str, request_: Proposal, error: type[ZetcdError] | None
) -> None:
    revision = machine.applier.state.current_revision
    assert outcome(machine, user, request_) == (error.number if error else 0)
    if error:
        assert machine.applier.state.current_revision == revision
    # A rejected entry still advances the index, so that it is not executed again after a restart.
    assert machine.applier.state.consistent_index == machine.index


def test_nested_operations_are_judged_before_anything_runs(machine: Machine) -> None:
    inner = TxnRequest(success=(TxnRequest(success=(DeleteRangeRequest(b"bar"),)),))
    request = TxnRequest(success=(PutRequest(b"foo"), inner))
    assert outcome(machine, "al", request) == PermissionDenied.number
    assert keys(machine) == [b"/w/1", b"bar", b"foo"]


def test_each_request_of_a_batch_has_its_own_caller(machine: Machine) -> None:
    entry = machine.entry(
        PutRequest(b"foo"),
        PutRequest(b"foo"),
        PutRequest(b"a"),
        PutRequest(b"foo"),
        callers=(by("al", NOW), by("ca", NOW)),
        # The last index does not refer to any caller.
        caller_of=b"\0\1\1\7",
    )
    [due] = machine.apply(entry).results
    assert due.results.errors == (1, 3)


def test_what_is_internal_is_not_judged(machine: Machine) -> None:
    requests = (
        PublishRequest(Member(NODE_ID, "one")),
        AlarmRequest(AlarmAction.ACTIVATE, 1, AlarmType.NOSPACE),
        CompactionRequest(2),
        LeaseExpireRequest((1,), 1),
    )
    [due] = machine.apply(machine.entry(*requests, is_internal=True)).results
    assert due.results.errors == ()
    assert keys(machine) == [b"/w/1", b"foo"]


def test_a_right_counts_from_its_place_in_the_log(machine: Machine) -> None:
    root = by("root", NOW)
    bar = Permission(BOTH, b"bar")
    entry = machine.entry(
        PutRequest(b"bar"),
        RoleGrantPermissionRequest("ra", bar),
        PutRequest(b"bar"),
        RoleRevokePermissionRequest("ra", b"bar"),
        PutRequest(b"bar"),
        UserRevokeRoleRequest("al", "ra"),
        PutRequest(b"foo"),
        callers=(by("al", NOW), root),
        caller_of=b"\0\1\0\1\0\1\0",
    )
    output = machine.apply(entry)
    assert output.results[0].results.errors == (0, 4, 6)
    assert [(type(each.request), each.by) for each in output.auth_changes] == [
        (RoleGrantPermissionRequest, "root"),
        (RoleRevokePermissionRequest, "root"),
        (UserRevokeRoleRequest, "root"),
    ]


def test_what_changes_nothing_is_not_told(machine: Machine) -> None:
    again = machine.entry(
        UserGrantRoleRequest("al", "ra"), AuthEnableRequest(), callers=(by("adm", NOW),)
    )
    assert machine.apply(again).auth_changes == []
    off = machine.entry(AuthDisableRequest(), UserAddRequest("x"), callers=(by("adm", NOW),))
    assert [each.by for each in machine.apply(off).auth_changes] == ["adm", ""]


def test_writes_under_way_end_with_the_password(machine: Machine) -> None:
    revision = machine.applier.permissions.revision
    early = Caller("al", revision)
    assert not isinstance(machine.ask(PutRequest(b"foo"), callers=(early,))[0], ErrorBody)
    assert outcome(machine, "root", UserChangePasswordRequest("al", password_hash=b"new")) == 0
    [answer] = machine.ask(PutRequest(b"foo"), callers=(early,))
    assert isinstance(answer, ErrorBody)
    assert answer.number == AuthOldRevision.number
    # Changes to other users do not affect this caller.
    later = Caller("al", machine.applier.permissions.revision)
    assert outcome(machine, "root", UserDeleteRequest("bo")) == 0
    assert not isinstance(machine.ask(PutRequest(b"foo"), callers=(later,))[0], ErrorBody)


def test_turned_off_everybody_may_do_everything(machine: Machine) -> None:
    assert outcome(machine, "root", AuthDisableRequest()) == 0
    assert outcome(machine, "", PutRequest(b"bar")) == 0
    assert outcome(machine, "", UserDeleteRequest("root")) == 0


def test_answers_have_the_revision_of_the_keys(machine: Machine) -> None:
    revision = machine.applier.state.current_revision
    [answer] = machine.ask(UserAddRequest("new"), callers=(by("root", NOW),))
    assert answer == UserAddResponse(ResponseHeader(revision, 1))


def everything(machine: Machine) -> tuple[object, ...]:
    with machine.backend.read() as transaction:
        tables = AuthTables(transaction)
        return tables.state(), tuple(tables.users()), tuple(tables.roles())


def test_a_restart_and_a_replay_lead_to_the_same_permissions() -> None:
    machine = Machine()
    log = [
        machine.entry(*set_up()),
        machine.entry(PutRequest(b"bar"), PutRequest(b"foo"), callers=(by("al", NOW),)),
        machine.entry(UserRevokeRoleRequest("al", "ra"), callers=(by("adm", NOW),)),
        machine.entry(PutRequest(b"foo"), callers=(by("al", NOW),)),
    ]
    for entry in log:
        machine.apply(entry)
        machine.restart()
    replayed = Machine()
    replayed.apply(*log)
    assert everything(replayed) == everything(machine)
    assert replayed.applier.state == machine.applier.state
    # The initial revision, plus three puts from the lease setup and one put by user al.
    assert machine.applier.state.current_revision == 1 + 3 + 1


def test_thousands_of_refusals_leave_nothing_but_their_index(machine: Machine) -> None:
    revision = machine.applier.state.current_revision
    answers = machine.ask(*[PutRequest(b"bar")] * 2_000, callers=(by("al", NOW),))
    assert {each.number for each in answers if isinstance(each, ErrorBody)} == {
        PermissionDenied.number
    }
    machine.restart()
    state = machine.applier.state
    assert (state.consistent_index, state.current_revision) == (machine.index, revision)
    assert outcome(machine, "al", PutRequest(b"foo")) == 0
    assert machine.applier.state.current_revision == revision + 1


def test_a_member_that_joins_by_snapshot_knows_users_tokens_and_limits(tmp_path: Path) -> None:
    for name in ("one", "snap", "two"):
        (tmp_path / name).mkdir()
    first = LmdbBackend(tmp_path / "one", map_bytes=MAP_BYTES)
    machine = Machine(first)
    machine.ask(LimitSetRequest(LIMIT), *set_up())
    tokens = SimpleTokens(300, lambda: 9, lambda: bytes(8))
    with first.read() as transaction:
        token = tokens.issue("al", AuthTables(transaction).state())
    files = CheckpointFiles(OSFileSystem(), str(tmp_path / "snap"), 9)
    files.make(LmdbSource(first, map_bytes=MAP_BYTES))
    files.restore(files.names()[0], str(tmp_path / "two"))
    first.close()
    second = LmdbBackend(tmp_path / "two", map_bytes=MAP_BYTES)
    adopt(second, Identity(9, 2))
    applier = Applier(second, Lessor(), ApplierOptions(2))
    applier.check()
    with second.read() as transaction:
        tables = AuthTables(transaction)
        proof = tokens.read(token, tables)
        assert proof is not None
        permissions = Permissions(tables)
        permissions.authorize(proof.caller, PutRequest(b"foo"), lambda _: ())
        with pytest.raises(PermissionDenied):
            permissions.authorize(proof.caller, PutRequest(b"bar"), lambda _: ())
        assert list(tables.limits()) == [LIMIT]
        assert tables.usages() == {("", b"/w/"): StoredUsage(1, 4)}
    second.close()


# --- queries to the leader's lessor --------------------------------------------------------------


def asked(machine: Machine, user: str, questions: Iterable[Message]) -> list[int]:
    """Return the error number for each query, or 0 if the query succeeded."""
    machine.lessor.promote(0.0, 0.0)
    queries = LeaseQueries(machine.applier, machine.backend)
    origin = Origin(3, ActorRole.GATEWAY, 0, 1)
    body = encode(tuple(questions))
    queries.step(LeaderQuery(origin, 5, body, 0, 1, callers=(by(user, NOW),)))
    [answer] = queries.ready(LeaderInfo(1, 1, Role.LEADER), 1.0).responses
    assert not answer.error
    answers = _ANSWERS.decode(answer.body)
    return [each.number if isinstance(each, ErrorBody) else 0 for each in answers]


def test_who_may_keep_a_lease_alive_and_see_its_keys(machine: Machine) -> None:
    questions = (
        LeaseKeepAliveRequest(1),
        LeaseKeepAliveRequest(2),
        LeaseKeepAliveRequest(9),
        LeaseTimeToLiveRequest(1),
        LeaseTimeToLiveRequest(1, keys=True),
        LeaseTimeToLiveRequest(2, keys=True),
    )
    refused = PermissionDenied.number
    assert asked(machine, "al", questions) == [refused, 0, 0, 0, refused, 0]
    assert asked(machine, "root", questions) == [0] * 6
    assert asked(machine, "", questions) == [UserEmpty.number] * 6


def test_a_key_that_joins_a_lease_counts_at_once(machine: Machine) -> None:
    assert asked(machine, "al", [LeaseKeepAliveRequest(3)]) == [0]
    assert outcome(machine, "root", PutRequest(b"bar", lease=3)) == 0
    assert asked(machine, "al", [LeaseKeepAliveRequest(3)]) == [PermissionDenied.number]


def users_of(machine: Machine):
    with machine.backend.read() as transaction:
        return list(AuthTables(transaction).users())


def work_of_deleting_roles(count: int) -> int:
    """Give ``count`` users a role each, and return how many users the deletions read or write."""
    machine, work = Machine(slice_keys=1), []
    names = [f"n{number}" for number in range(count)]
    for name in names:
        machine.ask(UserAddRequest(name), RoleAddRequest(name), UserGrantRoleRequest(name, name))
    for name in names:
        entry = machine.entry(RoleDeleteRequest(name), UserAddRequest(f"new {name}"))
        machine.applier.apply_entries([entry], 0.0, lambda: work.append(1) or 0.0)
    assert not any(user.roles for user in users_of(machine))
    return len(work)


def test_deleting_roles_takes_work_in_proportion_to_their_number() -> None:
    assert 100 <= work_of_deleting_roles(100) <= 11 * work_of_deleting_roles(10)


def test_a_restart_does_not_change_what_the_deletion_of_a_role_does() -> None:
    running, restarted, rng = Machine(), Machine(), Random(1)
    for _ in range(600):
        user, role = rng.choice("abé"), rng.choice(["r", "s", "root"])
        request = rng.choice(
            [
                *(UserAddRequest(user), RoleAddRequest(role), UserGrantRoleRequest(user, role)) * 3,
                UserRevokeRoleRequest(user, role),
                UserDeleteRequest(user),
                RoleDeleteRequest(role),
            ]
        )
        restarted.restart()
        assert running.ask(request) == restarted.ask(request)
        assert users_of(running) == users_of(restarted)
