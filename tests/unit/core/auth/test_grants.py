"""Tests for combining the permissions from all of a user's roles."""

from __future__ import annotations

import pytest

from tests.unit.core.auth.cast import BOTH, READ, WRITE
from zetcd.core.auth.grants import Grants
from zetcd.errors import PermissionDenied
from zetcd.messages.auth import Permission, Role, User


def test_ranges_of_several_roles_are_one() -> None:
    roles = (Role("x", (Permission(READ, b"a", b"c"),)), Role("y", (Permission(BOTH, b"c", b"e"),)))
    grants = Grants(User("u", roles=("x", "y")), roles)
    grants.require_read(b"a", b"e")
    grants.require_write(b"c", b"e")
    with pytest.raises(PermissionDenied):
        grants.require_write(b"a", b"e")


def test_who_may_write_may_not_read() -> None:
    grants = Grants(User("u", roles=("x",)), (Role("x", (Permission(WRITE, b"a"),)),))
    grants.require_write(b"a")
    with pytest.raises(PermissionDenied):
        grants.require_read(b"a")


def test_the_role_root_needs_no_record() -> None:
    admin = Grants(User("u", roles=("root",)), ())
    admin.require_admin()
    admin.require_read(b"\0", b"\0")
    admin.require_write(b"\0", b"\0")
    with pytest.raises(PermissionDenied):
        Grants(User("root"), ()).require_admin()
