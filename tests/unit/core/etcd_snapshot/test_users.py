"""Tests that users and roles round-trip through buckets that are identical to the ones etcd writes."""

from __future__ import annotations

import contextlib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from tests.unit.core.etcd_snapshot.bolt.files import everything, written
from tests.unit.core.etcd_snapshot.stores import MEMBERS, History, exported, imported
from tests.unit.runtime.lmdb.stores import contents
from zetcd.core.apply import Applier, ApplierOptions
from zetcd.core.apply.auth_tables import AuthTables, WritableAuthTables
from zetcd.core.apply.tables import conf_state_of, save_conf_state
from zetcd.core.etcd_snapshot.users import decode_role, decode_user, encode_role, encode_user
from zetcd.core.lease import Lessor
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.compaction import bump_revision
from zetcd.core.mvcc.state import save_state
from zetcd.core.mvcc.usage import SLICE_KEYS
from zetcd.errors import CorruptSnapshot, InvalidArgument
from zetcd.messages.auth import (
    AuthEnableRequest,
    AuthState,
    Permission,
    PermissionType,
    Role,
    User,
    UserAddRequest,
    UserGrantRoleRequest,
)
from zetcd.messages.codec import encode
from zetcd.messages.kv import DeleteRangeRequest, PutRequest, TxnRequest
from zetcd.messages.limits import ExtendedLimitSetRequest, Limit, StoredUsage
from zetcd.messages.node import ActorRole, Origin, ProposalBatch
from zetcd.messages.raft import EntryType, LogEntry

HASH = b"$2a$10$" + b"h" * 53
TOKEN_KEY = b"a key that no file may hold"
#: The buckets as etcd writes them. Fields with default values are omitted, but user options are always present.
AUTH = [(b"authEnabled", b"\x01"), (b"authRevision", (9).to_bytes(8, "big"))]
USERS = [
    (b"al", b"\x0a\x02al\x12\x3c" + HASH + b"\x1a\x01r\x1a\x01s\x22\x00"),
    (b"cn", b"\x0a\x02cn\x22\x02\x08\x01"),
]
ROLES = [
    (b"r", b"\x0a\x01r\x12\x0a\x12\x03/x/\x1a\x03/x0\x12\x05\x08\x02\x12\x01a"),
    (b"root", b"\x0a\x04root"),
]
BUCKETS = {b"auth": AUTH, b"authRoles": ROLES, b"authUsers": USERS}


def test_etcds_buckets_come_back_byte_for_byte() -> None:
    backend, _ = imported(written(BUCKETS))
    with backend.read() as transaction:
        tables = AuthTables(transaction)
        assert tables.state() == AuthState(is_enabled=True, revision=9)
        assert list(tables.users()) == [
            User("al", HASH, ("r", "s"), since=9),
            User("cn", no_password=True, since=9),
        ]
        assert list(tables.roles()) == [
            Role(
                "r",
                (
                    Permission(PermissionType.READ, b"/x/", b"/x0"),
                    Permission(PermissionType.READWRITE, b"a"),
                ),
            ),
            Role("root"),
        ]
    history = History()
    history.backend = backend
    found = everything(exported(history))
    assert {name: found[name] for name in BUCKETS} == BUCKETS


def test_no_file_holds_the_key_that_signs_tokens() -> None:
    history = History()
    with history.backend.write() as transaction:
        state = AuthState(is_enabled=True, revision=3, token_key=TOKEN_KEY)
        WritableAuthTables(transaction).save_state(state)
    content = exported(history)
    assert TOKEN_KEY not in content
    backend, _ = imported(content)
    with backend.read() as transaction:
        assert AuthTables(transaction).state() == AuthState(is_enabled=True, revision=3)


def test_an_imported_store_asks_for_a_key_until_it_has_one() -> None:
    backend, state = imported(written(BUCKETS))
    with backend.write() as transaction:
        save_state(transaction, state)
        save_conf_state(transaction, conf_state_of(MEMBERS))
    applier = Applier(backend, Lessor(), ApplierOptions(0xA1))
    assert applier.needs_token_key
    batch = ProposalBatch(
        Origin(0xA1, ActorRole.APPLY, 0, 1), 1, (AuthEnableRequest(b"key"),), is_internal=True
    )
    applier.apply_entries([LogEntry(EntryType.NORMAL, 3, 1, encode(batch))], 0.0)
    assert not applier.needs_token_key


def test_limits_come_back_and_their_keys_are_counted_again() -> None:
    limits = [Limit("al", requests=5, leases=6, keys=8, write_rate=9), Limit(prefix=b"/a/", keys=7)]
    history = History()
    history.do(UserAddRequest("al"), UserGrantRoleRequest("al", "root"), PutRequest(b"/a/1", b"12"))
    history.do(*map(ExtendedLimitSetRequest, limits))
    backend, state = imported(exported(history))
    with backend.write() as transaction:
        save_state(transaction, state)
    applier = Applier(backend, Lessor(), ApplierOptions(0xA1))
    applier.check()
    applier.apply_entries([LogEntry(EntryType.NORMAL, 3, 1, b"")], 0.0)
    with backend.read() as transaction:
        tables = AuthTables(transaction)
        assert list(tables.limits()) == limits
        assert tables.usages() == {("", b"/a/"): StoredUsage(1, 6), ("al", b""): StoredUsage(1, 6)}


@pytest.mark.slow
def test_restored_members_count_alike_however_far_their_compaction_is() -> None:
    history = History()
    for first in range(0, SLICE_KEYS, 100):
        puts = [PutRequest(b"/a/%05d" % each) for each in range(first, first + 100)]
        history.do(TxnRequest(success=tuple(puts)))
    history.do(DeleteRangeRequest(b"/a/", b"/a0"), PutRequest(b"/a/z"))
    history.do(ExtendedLimitSetRequest(Limit(prefix=b"/a/", keys=1)))
    content, uses = exported(history), []
    for is_fast in (False, True):
        backend, state = imported(content)
        bump_revision(state, 9)
        with backend.write() as transaction:
            save_state(transaction, state)
        applier = Applier(backend, Lessor(), ApplierOptions(0xA1))
        while is_fast and applier.is_compacting:
            applier.compact_step(SLICE_KEYS)
        applier.apply_entries([LogEntry(EntryType.NORMAL, 3, 1, b"")], 0.0)
        with backend.read() as transaction:
            uses.append(AuthTables(transaction).usages())
    assert uses == [{("", b"/a/"): StoredUsage(1, 4)}] * 2


@pytest.mark.parametrize("packed", [b"\xc1", encode(Limit()), encode(Limit("al", keys=-1))])
def test_a_damaged_limit_is_noticed(packed: bytes) -> None:
    with pytest.raises(CorruptSnapshot):
        imported(written({**BUCKETS, b"zetcdLimits": [(b"0", packed)]}))


def test_a_store_without_users_stays_one() -> None:
    content = exported(History())
    assert everything(content)[b"auth"] == [(b"authRevision", (1).to_bytes(8, "big"))]
    backend, _ = imported(content)
    assert contents(backend, Table.AUTH) == {Table.AUTH: []}


def test_roles_are_sorted_by_name_whatever_an_old_etcd_wrote() -> None:
    assert decode_user(b"\x0a\x01u\x1a\x01s\x1a\x01r", since=1).roles == ("r", "s")


@pytest.mark.parametrize(
    ("users", "error"),
    [
        ([(b"al", b"\x0a\x02bo")], CorruptSnapshot),
        ([(b"\xff", b"\x0a\x01\xff")], CorruptSnapshot),
        ([(b"n" * 511, b"\x0a\xff\x03" + b"n" * 511)], InvalidArgument),
    ],
)
def test_what_cannot_be_stored_is_refused(
    users: list[tuple[bytes, bytes]], error: type[Exception]
) -> None:
    with pytest.raises(error):
        imported(written({b"authUsers": users}))


NAMES = st.text(min_size=1, max_size=5)
PERMISSIONS = st.builds(
    Permission, st.sampled_from(PermissionType), st.binary(max_size=4), st.binary(max_size=4)
)


@given(
    st.builds(
        User,
        NAMES,
        st.binary(max_size=70),
        st.lists(NAMES, unique=True).map(lambda names: tuple(sorted(names))),
        st.booleans(),
        st.just(4),
    )
)
def test_users_are_read_as_written(user: User) -> None:
    assert decode_user(encode_user(user), since=4) == user


@given(st.builds(Role, NAMES, st.lists(PERMISSIONS).map(tuple)))
def test_roles_are_read_as_written(role: Role) -> None:
    assert decode_role(encode_role(role)) == role


@given(st.binary(max_size=60))
def test_noise_raises_nothing_but_corruption(content: bytes) -> None:
    with contextlib.suppress(CorruptSnapshot):
        decode_user(content, since=1)
    with contextlib.suppress(CorruptSnapshot):
        decode_role(content)
