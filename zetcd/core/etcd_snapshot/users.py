"""Converts users and roles to and from etcd's ``auth``, ``authUsers`` and ``authRoles`` buckets.

Limits are stored in a zetcd-specific bucket. The token key and `User.since` are not exported, so an import invalidates
all tokens.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from zetcd.common.varint import bytes_field, number_field, read_fields
from zetcd.core.apply.auth_tables import AuthTables, WritableAuthTables, encode_limit
from zetcd.core.auth import check_limit, check_name, holder_of
from zetcd.core.etcd_snapshot import buckets
from zetcd.core.etcd_snapshot.bolt import BoltReader
from zetcd.core.mvcc.backend import ReadTransaction, WriteTransaction
from zetcd.errors import CorruptSnapshot, InvalidArgument
from zetcd.messages.auth import AuthState, Permission, PermissionType, Role, User
from zetcd.messages.codec import DECODE_ERRORS, decoder_of
from zetcd.messages.limits import Limit, StoredUsage
from zetcd.messages.standby import ReplayedUsers

_ON: Final = b"\x01"
_REVISION_BYTES: Final = 8
#: Protobuf field numbers for User, UserAddOptions, Role and Permission.
_NAME = 1
_PASSWORD = 2
_ROLES = 3
_OPTIONS = 4
_NO_PASSWORD: Final = 1
_PERMISSIONS: Final = 2
_TYPE = 1
_KEY = 2
_RANGE_END = 3

Pairs = Iterator[tuple[bytes, bytes]]
_decode_limit: Final = decoder_of(Limit).decode


def state_pairs(transaction: ReadTransaction) -> Pairs:
    """Yield the key-value pairs for the ``auth`` bucket."""
    state = AuthTables(transaction).state()
    if state.is_enabled:
        yield buckets.AUTH_ENABLED, _ON
    yield buckets.AUTH_REVISION, state.revision.to_bytes(_REVISION_BYTES, "big")


def user_pairs(transaction: ReadTransaction) -> Pairs:
    """Yield the key-value pairs for the ``authUsers`` bucket."""
    return ((each.name.encode(), encode_user(each)) for each in AuthTables(transaction).users())


def role_pairs(transaction: ReadTransaction) -> Pairs:
    """Yield the key-value pairs for the ``authRoles`` bucket."""
    return ((each.name.encode(), encode_role(each)) for each in AuthTables(transaction).roles())


def limits_bucket(transaction: ReadTransaction) -> list[tuple[bytes, Pairs]]:
    """Return the name and contents of zetcd's limits bucket, or an empty list if no limits are configured."""
    pairs = [
        (b"%08d" % number, encode_limit(each))
        for number, each in enumerate(AuthTables(transaction).limits())
    ]
    return [(buckets.LIMITS, iter(pairs))] if pairs else []


def users_of(reader: BoltReader) -> ReplayedUsers:
    """Read the auth state, users, roles and limits from a snapshot.

    Raises:
        CorruptSnapshot: a record cannot be decoded.
        InvalidArgument: a user or role name is too long for zetcd to store.
    """
    is_enabled = reader.get(buckets.AUTH, buckets.AUTH_ENABLED) == _ON
    packed = reader.get(buckets.AUTH, buckets.AUTH_REVISION) or b""
    # As in etcd, a missing revision defaults to 1.
    revision = int.from_bytes(packed, "big") or 1
    users, roles = [], []
    for key, value in reader.bucket(buckets.AUTH_USERS):
        users.append(decode_user(value, since=revision))
        _check(key, users[-1].name)
    for key, value in reader.bucket(buckets.AUTH_ROLES):
        roles.append(decode_role(value))
        _check(key, roles[-1].name)
    limits = [_limit_of(value) for _, value in reader.bucket(buckets.LIMITS)]
    return ReplayedUsers(revision, is_enabled, tuple(users), tuple(roles), tuple(limits))


def _limit_of(content: bytes) -> Limit:
    try:
        limit = _decode_limit(content)
        check_limit(limit)
    except (*DECODE_ERRORS, InvalidArgument) as error:
        raise CorruptSnapshot(f"cannot decode a limit: {error}") from None
    return limit


def import_users(reader: BoltReader, transaction: WriteTransaction) -> None:
    """Import users, roles and limits from a snapshot. See `users_of` for the exceptions that may be raised."""
    found, tables = users_of(reader), WritableAuthTables(transaction)
    state = AuthState(found.is_enabled, found.revision)
    if state != AuthState():
        tables.save_state(state)
    for user in found.users:
        tables.save_user(user)
    for role in found.roles:
        tables.save_role(role)
    for limit in found.limits:
        tables.save_limit(limit)
        if limit.keys or limit.stored_bytes:
            # Usage is counted after the member starts. The count must skip compacted tombstones, because each member
            # removes them at a different time.
            use = StoredUsage(resume_key=limit.prefix, skips_compacted=not limit.user)
            tables.save_usage(holder_of(limit), use)


def _check(key: bytes, name: str) -> None:
    if key != name.encode():
        raise CorruptSnapshot(f"the record for {key!r} contains a different name")
    check_name(name)


# --- records --------------------------------------------------------------------------------------


def encode_user(user: User) -> bytes:
    """Encode an authpb.User."""
    return b"".join(
        (
            bytes_field(_NAME, user.name.encode()),
            bytes_field(_PASSWORD, user.password_hash) if user.password_hash else b"",
            *(bytes_field(_ROLES, each.encode()) for each in user.roles),
            bytes_field(_OPTIONS, number_field(_NO_PASSWORD, user.no_password)),
        )
    )


def decode_user(content: bytes, *, since: int) -> User:
    """Decode an authpb.User, recording ``since`` as the auth revision at which its password was set.

    Raises:
        CorruptSnapshot: the message is malformed.
    """
    try:
        fields = _bytes_fields(content)
        options = read_fields(b"".join(fields.get(_OPTIONS, ())))
        return User(
            _last(fields, _NAME).decode(),
            _last(fields, _PASSWORD),
            tuple(sorted(each.decode() for each in fields.get(_ROLES, ()))),
            no_password=(_NO_PASSWORD, 1) in options,
            since=since,
        )
    except ValueError as error:
        raise CorruptSnapshot(f"cannot decode a user: {error}") from None


def encode_role(role: Role) -> bytes:
    """Encode an authpb.Role."""
    name = bytes_field(_NAME, role.name.encode())
    return name + b"".join(
        [bytes_field(_PERMISSIONS, _encode_permission(each)) for each in role.permissions]
    )


def _encode_permission(permission: Permission) -> bytes:
    kind = number_field(_TYPE, permission.type)
    key = bytes_field(_KEY, permission.key) if permission.key else b""
    end = bytes_field(_RANGE_END, permission.range_end) if permission.range_end else b""
    return kind + key + end


def decode_role(content: bytes) -> Role:
    """Decode an authpb.Role.

    Raises:
        CorruptSnapshot: the message is malformed.
    """
    try:
        fields = _bytes_fields(content)
        permissions = tuple(map(_decode_permission, fields.get(_PERMISSIONS, ())))
        return Role(_last(fields, _NAME).decode(), permissions)
    except ValueError as error:
        raise CorruptSnapshot(f"cannot decode a role: {error}") from None


def _decode_permission(content: bytes) -> Permission:
    fields = _bytes_fields(content)
    kinds = [value for field, value in read_fields(content) if field == _TYPE]
    kind = PermissionType(int(kinds[-1]) if kinds else 0)
    return Permission(kind, _last(fields, _KEY), _last(fields, _RANGE_END))


def _bytes_fields(content: bytes) -> dict[int, list[bytes]]:
    """Return all values of each bytes field in a message."""
    found: dict[int, list[bytes]] = {}
    for field, value in read_fields(content):
        if isinstance(value, bytes):
            found.setdefault(field, []).append(value)
    return found


def _last(fields: dict[int, list[bytes]], field: int) -> bytes:
    return fields.get(field, [b""])[-1]
