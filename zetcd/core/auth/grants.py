"""Computes a user's effective permissions by merging all of the user's roles."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from zetcd.core.auth.ranges import Ranges
from zetcd.errors import PermissionDenied
from zetcd.messages.auth import PermissionType, Role, User

#: The administrator role. It grants full access, regardless of any permissions stored for it.
ROOT: Final = "root"


class Grants:
    """A user's effective permissions."""

    __slots__ = ("_reads", "_writes", "is_admin", "name", "password_hash", "roles", "since")

    def __init__(self, user: User, roles: Sequence[Role]) -> None:
        """Merge the permissions in ``roles``, which lists the existing roles granted to ``user``."""
        self.name = user.name
        self.roles = user.roles
        #: Credentials issued before this auth revision are invalid.
        self.since = user.since
        self.password_hash = user.password_hash
        self.is_admin = ROOT in user.roles
        permissions = [each for role in roles for each in role.permissions]
        self._reads = Ranges(
            (each.key, each.range_end) for each in permissions if each.type != PermissionType.WRITE
        )
        self._writes = Ranges(
            (each.key, each.range_end) for each in permissions if each.type != PermissionType.READ
        )

    def readable(self) -> list[tuple[bytes, bytes | None]]:
        """Return the bounds of each readable range in ascending order. The end is None for an unbounded range."""
        return [(b"\0", None)] if self.is_admin else self._reads.bounds()

    def writable(self) -> list[tuple[bytes, bytes | None]]:
        """Return the bounds of each writable range in ascending order. The end is None for an unbounded range."""
        return [(b"\0", None)] if self.is_admin else self._writes.bounds()

    def require_admin(self) -> None:
        """Require the ``root`` role.

        Raises:
            PermissionDenied: the user does not have the role.
        """
        if not self.is_admin:
            raise PermissionDenied

    def require_read(self, key: bytes, range_end: bytes = b"") -> None:
        """Require permission to read a range.

        Raises:
            PermissionDenied: the user is not allowed to read the range.
        """
        if not self.is_admin and not self._reads.covers(key, range_end):
            raise PermissionDenied

    def require_write(self, key: bytes, range_end: bytes = b"") -> None:
        """Require permission to write to a range.

        Raises:
            PermissionDenied: the user is not allowed to write to the range.
        """
        if not self.is_admin and not self._writes.covers(key, range_end):
            raise PermissionDenied
