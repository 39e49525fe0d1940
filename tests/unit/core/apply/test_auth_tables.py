"""Tests that users and roles round-trip through their table, and that reports never reveal secrets."""

from __future__ import annotations

from tests.doubles.backend import MemoryBackend
from tests.unit.core.auth.cast import READ
from zetcd.core.apply.auth_tables import (
    AuthTables,
    RoleUsers,
    StoredUsage,
    WritableAuthTables,
    record_name,
    record_text,
)
from zetcd.core.mvcc.backend import Table
from zetcd.messages.auth import AuthState, Permission, Role, User
from zetcd.messages.limits import Limit

USER = User("al", b"HASH", ("ra", "rb"), since=7)
ROLE = Role("ra", (Permission(READ, b"a", b"c"),))


def test_an_empty_table_means_off_at_revision_one() -> None:
    with MemoryBackend().read() as transaction:
        tables = AuthTables(transaction)
        assert tables.state() == AuthState(is_enabled=False, revision=1)
        assert (tables.user("al"), tables.role("ra")) == (None, None)
        assert (list(tables.users()), list(tables.roles())) == ([], [])


def test_records_of_one_name_do_not_meet_and_are_sorted() -> None:
    backend = MemoryBackend()
    with backend.write() as transaction:
        tables = WritableAuthTables(transaction)
        tables.save_state(AuthState(is_enabled=True, revision=9, token_key=b"KEY"))
        for name in ("ra", "s", "al", "é", "z"):
            tables.save_user(User(name))
            tables.save_role(Role(name))
        tables.save_user(USER)
        tables.save_role(ROLE)
        tables.delete_user("z")
        tables.delete_role("s")
    with backend.read() as transaction:
        stored = AuthTables(transaction)
        assert stored.state() == AuthState(is_enabled=True, revision=9, token_key=b"KEY")
        assert (stored.user("al"), stored.role("ra")) == (USER, ROLE)
        assert [each.name for each in stored.users()] == ["al", "ra", "s", "é"]
        assert [each.name for each in stored.roles()] == ["al", "ra", "z", "é"]


def test_reports_show_names_and_no_secrets() -> None:
    with MemoryBackend().write() as transaction:
        tables = WritableAuthTables(transaction)
        tables.save_state(AuthState(is_enabled=True, revision=9, token_key=b"KEY"))
        tables.save_user(USER)
        tables.save_role(ROLE)
        tables.save_limit(Limit("al", leases=5))
        tables.save_limit(Limit(prefix=b"/a/", keys=7))
        tables.save_usage(("", b"/a/"), StoredUsage(3, 12))
        stored = transaction.table(Table.AUTH).scan(b"", None)
        assert [f"{record_name(key)}: {record_text(key, packed)}" for key, packed in stored] == [
            "limit of user al: user:al leases:5",
            "number of keys below prefix /a/: keys:3 stored_bytes:12",
            'limit of prefix /a/: prefix:"/a/" keys:7',
            "role ra: READ b'a' to b'c'",
            "authentication: on at revision 9",
            "user al: roles ra, rb, password set at revision 7",
        ]


def test_the_users_of_a_role_follow_every_change_in_the_order_of_the_table() -> None:
    known = RoleUsers()
    tables = WritableAuthTables(MemoryBackend().write(), role_users=known)
    assert tables.users_with("ra") == []
    for name in ("\U0001f600", "\uffff", "é", "b", "a"):
        tables.save_user(User(name, roles=("ra", "ra", "rb")))
    tables.save_user(User("b", roles=("rb",)))
    tables.delete_user("a")
    assert [each.name for each in tables.users_with("ra")] == ["é", "\uffff", "\U0001f600"]
    assert tables.users_with("rb") == list(tables.users())
    known.check(tables)
