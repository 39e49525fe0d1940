"""Defines how users and roles are stored in the AUTH table, which the gateways also read.

Key s → encoded `AuthState`. The default state applies if this key is missing. Keys u + name and r + name → encoded
`User` and `Role`, respectively. Keys m + name and p + prefix → encoded `Limit` for a user and a prefix, respectively.
Keys k + name and n + prefix → encoded `StoredUsage` for a user's writable ranges and a prefix, respectively. These rows
track usage against a key or byte limit.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec import msgpack
from msgspec.structs import astuple

from zetcd.core.auth import has_budget
from zetcd.core.mvcc.backend import ReadTransaction, Table, WriteTransaction
from zetcd.core.mvcc.slices import Slicer
from zetcd.messages.auth import AuthState, Role, User
from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.limits import Holder, Limit, StoredUsage
from zetcd.messages.request_text import request_text

_STATE_KEY: Final = b"s"
_USER: Final = b"u"
_USERS_STOP: Final = b"v"
_ROLE: Final = b"r"
_ROLES_STOP: Final = b"s"
_USER_LIMIT: Final = b"m"
_USER_LIMITS_STOP: Final = b"n"
_PREFIX_LIMIT: Final = b"p"
_PREFIX_LIMITS_STOP: Final = b"q"
_USAGE: Final = b"n"
_USAGE_STOP: Final = b"o"
_USER_USAGE: Final = b"k"
_USER_USAGE_STOP: Final = b"l"
#: The key prefixes of all `StoredUsage` records.
USAGE_PREFIXES: Final = (_USAGE, _USER_USAGE)


_STATE_DECODER: Final = decoder_of(AuthState)
_USER_DECODER: Final = decoder_of(User)
_ROLE_DECODER: Final = decoder_of(Role)
_LIMIT_DECODER: Final = decoder_of(Limit)
_USAGE_DECODER: Final = decoder_of(StoredUsage)
_KINDS: Final = {
    _USER: "user",
    _ROLE: "role",
    _USER_LIMIT: "limit of user",
    _USER_USAGE: "number of keys of user",
}


def encode_limit(limit: Limit) -> bytes:
    """Encode a limit.

    All releases that support the fields used by this limit produce identical bytes.
    """
    if has_budget(limit):
        return encode(limit)
    return msgpack.encode(astuple(limit)[: 8 if limit.write_rate else 7])


def record_name(key: bytes) -> str:
    """Return a human-readable name for the record with this key."""
    if key == _STATE_KEY:
        return "authentication"
    if key[:1] in _KINDS:
        return f"{_KINDS[key[:1]]} {key[1:].decode()}"
    what = "limit of" if key[:1] == _PREFIX_LIMIT else "number of keys below"
    return f"{what} prefix {key[1:].decode('utf-8', 'backslashreplace')}"


def record_text(key: bytes, packed: bytes) -> str:
    """Format a record as human-readable text, omitting password hashes and secret keys.

    Raises:
        ValueError: the record is invalid.
    """
    if key == _STATE_KEY:
        state = _STATE_DECODER.decode(packed)
        return f"{'on' if state.is_enabled else 'off'} at revision {state.revision}"
    if key[:1] == _USER:
        user = _USER_DECODER.decode(packed)
        return f"roles {', '.join(user.roles) or 'none'}, password set at revision {user.since}"
    if key[:1] in (_USER_LIMIT, _PREFIX_LIMIT):
        return request_text(_LIMIT_DECODER.decode(packed))
    if key[:1] in (_USAGE, _USER_USAGE):
        return request_text(_USAGE_DECODER.decode(packed))
    texts = [
        f"{each.type.name} {each.key!r} to {each.range_end!r}"
        for each in _ROLE_DECODER.decode(packed).permissions
    ]
    return "; ".join(texts) or "no permissions"


class AuthTables:
    """Provides read access to users and roles within a transaction. Implements `zetcd.core.auth.Records`."""

    def __init__(self, transaction: ReadTransaction | WriteTransaction) -> None:
        self._stored = transaction.table(Table.AUTH)

    def state(self) -> AuthState:
        packed = self._stored.get(_STATE_KEY)
        return AuthState() if packed is None else _STATE_DECODER.decode(packed)

    def user(self, name: str) -> User | None:
        packed = self._stored.get(_USER + name.encode())
        return None if packed is None else _USER_DECODER.decode(packed)

    def role(self, name: str) -> Role | None:
        packed = self._stored.get(_ROLE + name.encode())
        return None if packed is None else _ROLE_DECODER.decode(packed)

    def users(self, first: str = "") -> Iterator[User]:
        for _, packed in self._stored.scan(_USER + first.encode(), _USERS_STOP):
            yield _USER_DECODER.decode(packed)

    def roles(self, first: str = "") -> Iterator[Role]:
        for _, packed in self._stored.scan(_ROLE + first.encode(), _ROLES_STOP):
            yield _ROLE_DECODER.decode(packed)

    def limits(self) -> Iterator[Limit]:
        for start, stop in (
            (_USER_LIMIT, _USER_LIMITS_STOP),
            (_PREFIX_LIMIT, _PREFIX_LIMITS_STOP),
        ):
            for _, packed in self._stored.scan(start, stop):
                yield _LIMIT_DECODER.decode(packed)

    def usages(self) -> dict[Holder, StoredUsage]:
        """Return the stored usage for each key or byte limit."""
        uses: dict[Holder, StoredUsage] = {}
        for key, packed in self._stored.scan(_USAGE, _USAGE_STOP):
            uses["", key[1:]] = _USAGE_DECODER.decode(packed)
        for key, packed in self._stored.scan(_USER_USAGE, _USER_USAGE_STOP):
            uses[key[1:].decode(), b""] = _USAGE_DECODER.decode(packed)
        return uses


class RoleUsers:
    """Remembers who has each role, so that only the first deletion of a role reads all users.

    Invariant: ``names`` is None or matches the table, as long as every `WritableAuthTables` that changes a user is
    given this object.
    """

    def __init__(self) -> None:
        #: The names of each role's users. No set is empty.
        self.names: dict[str, set[str]] | None = None

    def add(self, user: User) -> None:
        if self.names is not None:
            for role in user.roles:
                self.names.setdefault(role, set()).add(user.name)

    def remove(self, user: User) -> None:
        if self.names is not None:
            # An imported user can list a role twice.
            for role in dict.fromkeys(user.roles):
                self.names[role].remove(user.name)
                if not self.names[role]:
                    del self.names[role]

    def check(self, tables: AuthTables) -> None:
        """Assert the invariant."""
        if self.names is not None:
            known = {(role, name) for role, names in self.names.items() for name in names}
            assert known == {(role, user.name) for user in tables.users() for role in user.roles}
            assert all(self.names.values())


class WritableAuthTables(AuthTables):
    """Provides write access to users and roles. Implements `zetcd.core.auth.users.WritableAuthRecords`."""

    def __init__(
        self,
        transaction: WriteTransaction,
        slicer: Slicer | None = None,
        role_users: RoleUsers | None = None,
    ) -> None:
        """Wrap ``transaction``. Each user that is read or written counts as one unit of work for ``slicer``."""
        super().__init__(transaction)
        self._table = transaction.table(Table.AUTH)
        self._slicer = slicer or Slicer()
        self._role_users = role_users or RoleUsers()

    def users(self, first: str = "") -> Iterator[User]:
        for user in super().users(first):
            self._slicer.record_work(1)
            yield user

    def users_with(self, role: str) -> list[User]:
        known = self._role_users
        if known.names is None:
            known.names = {}
            for each in self.users():
                known.add(each)
        users: list[User] = []
        for name in sorted(known.names.get(role, ())):
            user = self.user(name)
            if user is None:
                raise self._table.damaged("a user is missing")
            users.append(user)
            self._slicer.record_work(1)
        return users

    def save_state(self, state: AuthState) -> None:
        self._table.put(_STATE_KEY, encode(state))

    def save_user(self, user: User) -> None:
        self._forget_roles_of(user.name)
        self._role_users.add(user)
        self._table.put(_USER + user.name.encode(), encode(user))
        self._slicer.record_work(1)

    def save_role(self, role: Role) -> None:
        self._table.put(_ROLE + role.name.encode(), encode(role))

    def delete_user(self, name: str) -> None:
        self._forget_roles_of(name)
        self._table.delete(_USER + name.encode())

    def _forget_roles_of(self, name: str) -> None:
        if self._role_users.names and (user := self.user(name)) is not None:
            self._role_users.remove(user)

    def delete_role(self, name: str) -> None:
        self._table.delete(_ROLE + name.encode())

    def save_limit(self, limit: Limit) -> None:
        self._table.put(_limit_key(limit), encode_limit(limit))

    def delete_limit(self, limit: Limit) -> None:
        self._table.delete(_limit_key(limit))

    def save_usage(self, holder: Holder, use: StoredUsage | None) -> None:
        """Save the usage record for a limit.

        If ``use`` is None, delete the record because there is no longer a key or byte limit.
        """
        user, prefix = holder
        key = _USER_USAGE + user.encode() if user else _USAGE + prefix
        if use is None:
            self._table.delete(key)
        else:
            # Omit the last field if it is unset, so that the bytes match those stored by members running earlier
            # releases.
            fields = astuple(use)
            self._table.put(key, msgpack.encode(fields if use.skips_compacted else fields[:3]))


def _limit_key(limit: Limit) -> bytes:
    return _USER_LIMIT + limit.user.encode() if limit.user else _PREFIX_LIMIT + limit.prefix
