"""``zetcd backup revert``: restores keys in a running cluster to their earlier values.

A key is written only if no other client has modified it since it was read. Leased keys are skipped by default, because
they typically represent locks, elections or registrations, and would be restored without an owner.

`revert` reads and writes a batch at a time. With ``--exact``, `exact_plan` compares everything first, and `write_steps`
carries out its steps.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Final, NamedTuple

from zetcd.backup.exact_plan import Step
from zetcd.client import Client, delete, get, mod_revision, put
from zetcd.common.differences import Difference
from zetcd.common.scalars import LeaseID
from zetcd.errors import LeaseNotFound, RequestTooLarge, TooManyOps, ZetcdError
from zetcd.messages.kv import KeyValue, RangeResponse

#: A member's default limit on the number of operations in one transaction.
TXN_OPS: Final = 128
#: The maximum total size of the keys and values in one transaction. Members accept up to 1.5 MiB.
_TXN_BYTES: Final = 1024 * 1024
#: The maximum number of attempts if other clients keep modifying the keys.
_TRIES: Final = 10


class RevertOptions(NamedTuple):
    """Options that select which keys are reverted."""

    #: Whether to also overwrite existing keys whose value has changed.
    overwrites: bool = False
    #: How to handle leased keys: ``skip`` them, ``reattach`` them to the lease if it still exists, or ``detach`` them
    #: from the lease.
    leased: str = "skip"
    #: Whether to write the keys. If False, they are only compared.
    writes: bool = False


class RevertResult(NamedTuple):
    """The key counts for a revert, broken down by outcome."""

    written: int = 0
    #: The number of keys that were left untouched because their value has changed.
    changed: int = 0
    equal: int = 0
    #: The number of keys that were skipped because they are or were attached to a lease.
    skipped: int = 0

    def plus(self, other: RevertResult) -> RevertResult:
        return RevertResult(*(one + more for one, more in zip(self, other, strict=True)))


#: A callback that receives each leased key and a description of how it was handled.
Report = Callable[[bytes, str], None]


def revert(
    client: Client, wanted: Iterable[KeyValue], options: RevertOptions, report: Report
) -> RevertResult:
    """Compare the archived keys with the cluster's current keys, and restore the missing ones.

    Raises:
        ZetcdError: the cluster rejected a request or did not respond, or the keys kept changing. Some keys may already
            have been restored.
    """
    total = RevertResult()
    for batch in _batches(wanted):
        total = total.plus(_revert(client, batch, options, report))
    return total


def _revert(
    client: Client, batch: Sequence[KeyValue], options: RevertOptions, report: Report
) -> RevertResult:
    for _ in range(_TRIES):
        now = _read(client, (each.key for each in batch))
        differing = [e for e in batch if e.key not in now or now[e.key].value != e.value]
        wrong = [each for each in differing if options.overwrites or each.key not in now]
        alive = _live_leases(client, wrong) if options.leased == "reattach" else frozenset()
        plans = [(each, *_lease_for(each, now.get(each.key), options, alive)) for each in wrong]
        puts = [put(kv.key, kv.value, lease=lease) for kv, lease, _ in plans if lease is not None]
        unchanged = [
            mod_revision(each.key) == (now[each.key].mod_revision if each.key in now else 0)
            for each in puts
        ]
        try:
            is_done = not (options.writes and puts) or (
                client.txn().when(*unchanged).then(*puts).commit().succeeded
            )
        except LeaseNotFound:
            # The lease has expired in the meantime.
            continue
        if is_done:
            for kv, _, outcome in plans:
                if outcome:
                    report(kv.key, outcome)
            equal = len(batch) - len(differing)
            return RevertResult(
                len(puts), len(differing) - len(wrong), equal, len(wrong) - len(puts)
            )
    raise _keep_changing(batch[0].key)


def _read(client: Client, keys: Iterable[bytes]) -> dict[bytes, KeyValue]:
    responses = client.txn().then(*map(get, keys)).commit().responses
    return {kv.key: kv for each in responses if isinstance(each, RangeResponse) for kv in each.kvs}


class _Write(NamedTuple):
    """A `Step` with the value to write, which is empty for a deletion."""

    key: bytes
    value: bytes
    is_delete: bool
    mod_revision: int

    def is_done_in(self, now: KeyValue | None) -> bool:
        if now is None:
            return self.is_delete
        return not (self.is_delete or now.lease) and now.value == self.value


def write_steps(
    client: Client, steps: Iterable[Step], value_of: Callable[[bytes], bytes]
) -> Iterator[tuple[bytes, str]]:
    """Write each key unless it has changed since the comparison. Yield it with "", or with why it was not written.

    Raises:
        ZetcdError: the cluster rejected a request or did not respond. Some keys may already have been written.
    """

    def write_of(step: Step) -> _Write:
        is_delete = step.difference is Difference.DELETE
        value = b"" if is_delete else value_of(step.key)
        return _Write(step.key, value, is_delete, step.mod_revision)

    for batch in _batches(map(write_of, steps)):
        yield from _write(client, batch)


def _write(client: Client, batch: list[_Write]) -> Iterator[tuple[bytes, str]]:
    tries = _TRIES
    while batch:
        guards = (mod_revision(each.key) == each.mod_revision for each in batch)
        writes = (delete(e.key) if e.is_delete else put(e.key, e.value) for e in batch)
        try:
            is_written = client.txn().when(*guards).then(*writes).commit().succeeded
        except TooManyOps, RequestTooLarge:
            # The cluster's limits are below the defaults, or a value has barely fitted into a put.
            if half := len(batch) // 2:
                yield from _write(client, batch[:half])
                yield from _write(client, batch[half:])
            else:
                yield batch[0].key, "it is too large for a transaction; raise max-request-bytes"
            return
        if is_written:
            yield from ((each.key, "") for each in batch)
            return
        now, rest = _read(client, (each.key for each in batch)), []
        for each in batch:
            found = now.get(each.key)
            if (found.mod_revision if found else 0) == each.mod_revision:
                rest.append(each)
            else:
                yield each.key, "" if each.is_done_in(found) else "it was written during the revert"
        # If every key looks unchanged, one was created and deleted again.
        if len(rest) == len(batch) and not (tries := tries - 1):
            raise _keep_changing(batch[0].key)
        batch = rest


def _keep_changing(key: bytes) -> ZetcdError:
    return ZetcdError(f"other clients keep changing keys such as {key!r}")


def _live_leases(client: Client, keys: Iterable[KeyValue]) -> frozenset[LeaseID]:
    leases = sorted({each.lease for each in keys if each.lease})
    return frozenset(each for each in leases if client.time_to_live(each).ttl >= 0)


def _lease_for(
    old: KeyValue, now: KeyValue | None, options: RevertOptions, alive: frozenset[LeaseID]
) -> tuple[LeaseID | None, str]:
    """Return the lease to attach a restored key to, and a description of the outcome.

    A lease of 0 means no lease, and None means that the key is skipped.
    """
    current = 0 if now is None else now.lease
    if not old.lease and not current:
        return 0, ""
    if options.leased == "detach":
        return 0, f"without its lease {old.lease or current:x}"
    if current and current != old.lease:
        return None, f"skipped: it is now attached to lease {current:x}"
    if options.leased == "skip":
        return None, f"skipped: it was attached to lease {old.lease:x}"
    if old.lease not in alive:
        return None, f"skipped: its lease {old.lease:x} no longer exists"
    return old.lease, f"with its lease {old.lease:x}"


def _batches[T: (KeyValue, _Write)](wanted: Iterable[T]) -> Iterator[list[T]]:
    """Yield batches that are small enough to fit in a single transaction."""
    batch: list[T] = []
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
