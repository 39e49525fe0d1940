"""One number over all users, roles and limits: equal on all members that hold the same."""

from __future__ import annotations

from typing import Final

import google_crc32c
import msgspec

from zetcd.auth.limits import has_budget
from zetcd.auth.rights import Records

_encode: Final = msgspec.msgpack.Encoder().encode


def digest(records: Records) -> int:
    """Return the CRC-32C of everything that changes with the auth revision.

    The fields are named one by one: those that a later version adds must not make it differ from this one.
    """
    crc = 0
    for user in records.users():
        fields = (user.name, user.password_hash, user.roles, user.no_password, user.since)
        crc = google_crc32c.extend(crc, _encode(fields))
    for role in records.roles():
        ranges = [(int(each.type), each.key, each.range_end) for each in role.permissions]
        crc = google_crc32c.extend(crc, _encode((role.name, ranges)))
    for limit in records.limits():
        numbers = (limit.requests, limit.watches, limit.leases, limit.keys, limit.stored_bytes)
        crc = google_crc32c.extend(crc, _encode((limit.user, limit.prefix, numbers)))
        if limit.write_rate:
            crc = google_crc32c.extend(crc, _encode(limit.write_rate))
        if has_budget(limit):
            budget = (limit.request_keys, limit.response_bytes, limit.connections)
            crc = google_crc32c.extend(crc, _encode(budget))
    return crc
