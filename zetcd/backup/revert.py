"""Responsible for ``zetcd backup revert``: puts keys back into the running cluster as they were.

What somebody has written since is not lost: a key goes back only if nobody changes it between the look and the write.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from zetcd.client import Client, get, mod_revision, put
from zetcd.errors import ZetcdError
from zetcd.messages.kv import KeyValue, RangeResponse

#: Operations that a member takes in one transaction, unless it is configured otherwise.
TXN_OPS: Final = 128
#: Bytes of keys and values in one transaction; members take 1.5 MiB.
_TXN_BYTES: Final = 1024 * 1024
#: Times that keys are looked at again because somebody changed them.
_TRIES: Final = 10


class Reverted(NamedTuple):
    """How many keys are what."""

    missing: int = 0
    changed: int = 0
    equal: int = 0
    #: Of those that go back: they had a lease.
    leased: int = 0

    def plus(self, other: Reverted) -> Reverted:
        """Return the sum."""
        return Reverted(*(one + more for one, more in zip(self, other, strict=True)))


def revert(
    client: Client, wanted: Iterable[KeyValue], *, overwrites: bool, is_done: bool
) -> Reverted:
    """Compare keys with those of the cluster, and put back what is missing.

    Args:
        client: of the cluster.
        wanted: keys as they were.
        overwrites: put back those that have another value now, too.
        is_done: False = compare only.

    Raises:
        ZetcdError: the cluster refuses, does not answer, or changes them all the time. Some may be back.
    """
    total = Reverted()
    for batch in _batches(wanted):
        total = total.plus(_revert(client, batch, overwrites=overwrites, is_done=is_done))
    return total


def _revert(
    client: Client, batch: Sequence[KeyValue], *, overwrites: bool, is_done: bool
) -> Reverted:
    for _ in range(_TRIES):
        answers = client.txn().then(*(get(each.key) for each in batch)).commit().responses
        now = {kv.key: kv for each in answers if isinstance(each, RangeResponse) for kv in each.kvs}
        missing = [each for each in batch if each.key not in now]
        changed = [each for each in batch if each.key in now and now[each.key].value != each.value]
        wrong = missing + changed if overwrites else missing
        equal, leased = len(batch) - len(missing) - len(changed), sum(bool(e.lease) for e in wrong)
        found = Reverted(len(missing), len(changed), equal, leased)
        if not is_done or not wrong:
            return found
        unchanged = [
            mod_revision(each.key) == (now[each.key].mod_revision if each.key in now else 0)
            for each in wrong
        ]
        puts = (put(each.key, each.value) for each in wrong)
        if client.txn().when(*unchanged).then(*puts).commit().succeeded:
            return found
    raise ZetcdError(f"other clients keep changing keys such as {batch[0].key!r}")


def _batches(wanted: Iterable[KeyValue]) -> Iterator[list[KeyValue]]:
    """Yield as many as go into one transaction."""
    batch: list[KeyValue] = []
    size = 0
    for each in wanted:
        own = len(each.key) + len(each.value)
        if batch and (len(batch) == TXN_OPS or size + own > _TXN_BYTES):
            yield batch
            batch, size = [], 0
        batch.append(each)
        size += own
    if batch:
        yield batch
