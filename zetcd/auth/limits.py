"""Responsible for what sets and removes limits of users and prefixes, and for what is wrong with one.

user      requests, watches, leases     it is known who asks, and who was granted a lease
prefix    requests, watches, keys,      keys belong to their place: who wrote one last does not own it
          bytes
"""

from __future__ import annotations

from typing import Final

from zetcd.auth.users import WritableRecords, step
from zetcd.errors import InvalidArgument, UserNotFound
from zetcd.messages.limits import Limit

#: Limits at most: every member has all of them in memory.
LIMITS_MAX: Final = 1_000
#: Bytes of the longest prefix: of longer keys the index holds a hash from there on.
PREFIX_BYTES_MAX: Final = 470
#: Highest number of a limit: sums of them fit into 64 bits.
NUMBER_MAX: Final = 2**62

_OF_USERS: Final = ("requests", "watches", "leases")
_OF_PREFIXES: Final = ("requests", "watches", "keys", "stored_bytes")
_FOR_A_PREFIX: Final = "a prefix: keys have no owner, so limit the prefixes that the user may write"


def set_limit(records: WritableRecords, limit: Limit) -> Limit | None:
    """Set a limit in place of an earlier one; one without numbers removes it.

    Returns:
        The earlier one; None: there was none.

    Raises:
        InvalidArgument: names the field that is wrong.
        UserNotFound: there is no such user.
    """
    is_removal = check_limit(limit)
    before = next((each for each in records.limits() if place_of(each) == place_of(limit)), None)
    if is_removal:
        if before is not None:
            records.delete_limit(limit)
            step(records)
        return before
    if limit.user and records.user(limit.user) is None:
        raise UserNotFound
    if before is None and sum(1 for _ in records.limits()) >= LIMITS_MAX:
        raise InvalidArgument(f"there are {LIMITS_MAX} limits already, more are not possible")
    if limit != before:
        records.save_limit(limit)
        step(records)
    return before


def place_of(limit: Limit) -> tuple[str, bytes]:
    """Return whom or what a limit is for."""
    return limit.user, limit.prefix


def check_limit(limit: Limit) -> bool:
    """Check a limit; return whether it has no numbers.

    Raises:
        InvalidArgument: names the field that is wrong.
    """
    if bool(limit.user) is bool(limit.prefix):
        raise InvalidArgument("a limit is either for a user or for a prefix")
    if len(limit.prefix) > PREFIX_BYTES_MAX:
        raise InvalidArgument(
            field="prefix", value=f"{len(limit.prefix)} bytes", limit=f"at most {PREFIX_BYTES_MAX}"
        )
    allowed = _OF_USERS if limit.user else _OF_PREFIXES
    numbers = {name: getattr(limit, name) for name in sorted({*_OF_USERS, *_OF_PREFIXES})}
    for name, number in numbers.items():
        if not 0 <= number <= NUMBER_MAX:
            raise InvalidArgument(field=name, value=number, limit=f"in 0..{NUMBER_MAX}")
        if number and name not in allowed:
            whose = _FOR_A_PREFIX if limit.user else "a user"
            raise InvalidArgument(field=name, value=number, limit=f"given for {whose}")
    return not any(numbers.values())
