"""A checksum of all users, roles and limits. Members with the same auth data compute the same checksum."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import Final

import google_crc32c
import msgspec

from zetcd.core.auth.limits import has_budget
from zetcd.core.auth.permissions import AuthRecords
from zetcd.core.auth.slices import in_slices

_encode: Final = msgspec.msgpack.Encoder().encode


def digest(records: AuthRecords) -> int:
    """Return the CRC-32C of all data covered by the auth revision."""
    return next(crc for crc in digest_steps(lambda: records) if crc is not None)


def digest_steps(current: Callable[[], AuthRecords]) -> Iterator[int | None]:
    """Compute the `digest` incrementally, yielding None after each slice and the result at the end.

    ``current`` is called at each step to get the records.

    The fields are listed explicitly, so that fields added by a later version do not change the digest.
    """
    crc = 0
    for users, has_more in in_slices(lambda first: current().users(first)):
        for user in users:
            fields = (user.name, user.password_hash, user.roles, user.no_password, user.since)
            crc = google_crc32c.extend(crc, _encode(fields))
        if has_more:
            yield None
    for roles, has_more in in_slices(lambda first: current().roles(first)):
        for role in roles:
            ranges = [(int(each.type), each.key, each.range_end) for each in role.permissions]
            crc = google_crc32c.extend(crc, _encode((role.name, ranges)))
        if has_more:
            yield None
    yield _with_limits(crc, current())


class IncrementalDigest:
    """The digest of one auth revision, computed over several transactions."""

    def __init__(self, records: AuthRecords) -> None:
        """Start computing the digest at the current auth revision of ``records``."""
        self._records = records
        self._revision = records.state().revision
        self._steps = digest_steps(lambda: self._records)

    def step(self, records: AuthRecords) -> tuple[int, int] | None:
        """Process one slice, and return the digest and auth revision once all slices are done.

        Return (0, 0) if the records have changed since the computation started.
        """
        if records.state().revision != self._revision:
            return 0, 0
        self._records = records
        crc = next(self._steps)
        return None if crc is None else (crc, self._revision)


def _with_limits(crc: int, records: AuthRecords) -> int:
    for limit in records.limits():
        numbers = (limit.requests, limit.watches, limit.leases, limit.keys, limit.stored_bytes)
        crc = google_crc32c.extend(crc, _encode((limit.user, limit.prefix, numbers)))
        if limit.write_rate:
            crc = google_crc32c.extend(crc, _encode(limit.write_rate))
        if has_budget(limit):
            budget = (limit.request_keys, limit.response_bytes, limit.connections)
            crc = google_crc32c.extend(crc, _encode(budget))
    return crc
