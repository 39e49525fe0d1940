"""Tests that members have the same auth digest if and only if their users and roles are identical."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from tests.unit.core.auth.cast import READ, records
from zetcd.core.apply.auth_tables import WritableAuthTables
from zetcd.core.auth.digest import IncrementalDigest, digest
from zetcd.core.auth.slices import SLICE_RECORDS
from zetcd.messages.auth import Permission, Role, User

USER = User("al", b"hash", ("ra",), since=7)


def with_user(user: User) -> WritableAuthTables:
    tables = records()
    tables.save_user(user)
    return tables


def test_what_does_not_change_with_the_revision_does_not_count() -> None:
    on, off = records(), records(is_enabled=False)
    assert digest(on) == digest(off)


@pytest.mark.parametrize(
    "other",
    [
        replace(USER, name="a"),
        replace(USER, password_hash=b"hasH"),
        replace(USER, roles=()),
        replace(USER, no_password=True),
        replace(USER, since=8),
    ],
)
def test_every_field_of_a_user_counts(other: User) -> None:
    assert digest(with_user(USER)) == digest(with_user(USER))
    assert digest(with_user(other)) != digest(with_user(USER))


def test_permissions_count() -> None:
    found = set()
    for permission in (
        Permission(READ, b"a"),
        Permission(READ, b"a", b"\0"),
        Permission(READ, b"b"),
    ):
        tables = records()
        tables.save_role(Role("r", (permission,)))
        found.add(digest(tables))
    assert len(found) == 3


def crowd() -> WritableAuthTables:
    tables = records()
    for number in range(2 * SLICE_RECORDS):
        tables.save_user(replace(USER, name=f"user {number}"))
    return tables


def test_many_users_are_digested_in_slices() -> None:
    tables = crowd()
    digesting = IncrementalDigest(tables)
    steps = [digesting.step(tables) for _ in range(3)]
    assert steps == [None, None, (digest(tables), tables.state().revision)]


def test_a_change_between_two_slices_leaves_nothing_to_compare() -> None:
    tables = crowd()
    digesting = IncrementalDigest(tables)
    assert digesting.step(tables) is None
    tables.save_state(replace(tables.state(), revision=tables.state().revision + 1))
    assert digesting.step(tables) == (0, 0)
