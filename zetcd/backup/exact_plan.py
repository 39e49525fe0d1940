"""Finds what ``zetcd backup revert --exact`` must write, and sums it up, without writing to the cluster.

The cluster is read once, at one revision. The steps go to a temporary file, so memory does not grow with the store,
and a compaction cannot disturb the writes. They have no values, which the temporary store may keep encrypted.
"""

from __future__ import annotations

import re
import struct
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from typing import IO, Final, NamedTuple

from zetcd.backup.inspect import KeyRange, PastStore, paginate
from zetcd.client import Client
from zetcd.common.differences import Difference, difference_of, paired
from zetcd.common.go_text import size_text
from zetcd.common.scalars import Revision
from zetcd.core.mvcc.backend import BackendSize
from zetcd.errors import Compacted, NoSpace
from zetcd.gateway.admission.checks import PUT_COST_BYTES
from zetcd.messages.cluster import AlarmType, StatusResponse
from zetcd.messages.kv import KeyValue, RangeResponse

WRITES: Final = (Difference.CREATE, Difference.CHANGE, Difference.DELETE)
#: The number of prefixes that are counted separately, which is about what fits on a screen.
PREFIXES_MAX: Final = 40
_PROGRESS_KEYS: Final = 1000
#: The most that a record leaves unused of a 4 KiB page.
_PAGE_WASTE_BYTES: Final = 1400
#: A step's difference, mod revision and key length.
_STEP: Final = struct.Struct("<BqI")
_NEXT_FOLDER: Final = re.compile(rb"/?[^/]*/")
#: Patroni's namespace is a setting, so outside the default one only its most distinctive key counts.
_PROGRAMS: Final = re.compile(
    rb"(?P<Kubernetes>/registry/|compact_rev_key\Z)"
    rb"|(?P<Patroni>/service/[^/]+/(?:config|failover|history|leader|status|sync|members/.+)\Z|/.+/initialize\Z)"
)


class Step(NamedTuple):
    """A key that differs."""

    difference: Difference
    key: bytes
    #: The key's mod revision when it was compared, or 0 if it did not exist.
    mod_revision: Revision


class ExactPlan:
    """The differences between a range at a restore point and in the cluster."""

    def __init__(
        self, keys: KeyRange, point: Revision, revision: Revision, file: IO[bytes]
    ) -> None:
        """Begin an empty plan, whose steps are kept in the empty ``file``."""
        self.keys = keys
        self._point = point
        #: The cluster's revision that is compared.
        self.revision = revision
        #: Whether the revisions prove that the cluster never was at the point. False does not prove that it was.
        self.is_foreign = point > revision
        self.counts: Counter[Difference] = Counter()
        #: The writes by prefix. None stands for all prefixes beyond `PREFIXES_MAX`.
        self.prefixes: dict[bytes | None, Counter[Difference]] = {}
        #: The known programs that have keys in the range.
        self.programs: set[str] = set()
        self._cost_bytes = 0
        self._file = file

    @property
    def writes(self) -> int:
        return sum(self.counts[each] for each in WRITES)

    def compare(
        self,
        wanted: Iterable[KeyValue],
        present: Iterable[KeyValue],
        progress: Callable[[str], None],
    ) -> None:
        """Fill the plan from two sorted streams."""
        for count, (key, old, now) in enumerate(paired(wanted, present), 1):
            if found := _PROGRAMS.match(key):
                self.programs.add(str(found.lastgroup))
            if now and not self._can_follow(old, now):
                self.is_foreign = True
            if difference := difference_of(old, now):
                self._add(Step(difference, key, now.mod_revision if now else 0), old)
            if not count % _PROGRESS_KEYS:
                progress(f"compared {count:,} keys")
        self._file.flush()

    def _can_follow(self, old: KeyValue | None, now: KeyValue) -> bool:
        """Return whether writes after the point can have turned ``old`` into ``now``."""
        if now.create_revision > self._point:
            return True
        if old is None or old.create_revision != now.create_revision:
            return False
        is_same = (old.mod_revision, old.value) == (now.mod_revision, now.value)
        return is_same or now.mod_revision > self._point

    def _add(self, step: Step, old: KeyValue | None) -> None:
        self._file.write(_STEP.pack(step.difference, step.mod_revision, len(step.key)) + step.key)
        self.counts[step.difference] += 1
        if step.difference in WRITES:
            self._cost_bytes += _stored_bytes(step.key, old.value if old else b"")
            self.prefixes.setdefault(self._prefix_of(step.key), Counter())[step.difference] += 1

    def _prefix_of(self, key: bytes) -> bytes | None:
        """Return the key up to the first slash after the range's own prefix."""
        start = len(self.keys.key.lstrip(b"\0"))
        found = _NEXT_FOLDER.match(key, start)
        prefix = key[: found.end() if found else start]
        return prefix if prefix in self.prefixes or len(self.prefixes) < PREFIXES_MAX else None

    def steps(self, *differences: Difference) -> Iterator[Step]:
        """Yield the steps of the given kinds in key order. Only one iterator can be in use at a time."""
        if not any(self.counts[each] for each in differences):
            return
        self._file.seek(0)
        while head := self._file.read(_STEP.size):
            difference, mod_revision, length = _STEP.unpack(head)
            key = self._file.read(length)
            if difference in differences:
                yield Step(Difference(difference), key, mod_revision)

    def check_quota(self, status: StatusResponse) -> None:
        """Raise `NoSpace` unless the writes fit. They free nothing, because the old values stay in the history."""
        # A full store accepts deletions.
        if self.writes == self.counts[Difference.DELETE]:
            return
        size = BackendSize(status.db_size, status.db_size_in_use)
        refusal = size.refusal(self._cost_bytes, status.db_size_quota)
        if any(AlarmType.NOSPACE.name in each for each in status.errors):
            refusal = refusal or "the NOSPACE alarm is active"
        if refusal:
            raise NoSpace(
                f"the revert needs about {size_text(self._cost_bytes)}, but {refusal}, so nothing was written. "
                'Free some space or raise quota-backend-bytes; see "A full store" in: zetcd manual troubleshooting'
            )


def _stored_bytes(key: bytes, value: bytes) -> int:
    """Return a generous estimate of what a write adds to the store: its record and its index entries."""
    record = len(key) + len(value)
    return PUT_COST_BYTES + record + min(record // 2, _PAGE_WASTE_BYTES) + 4 * len(key)


def plan_revert(
    client: Client,
    past: PastStore,
    keys: KeyRange,
    file: IO[bytes],
    progress: Callable[[str], None],
) -> ExactPlan:
    """Compare ``keys`` in ``past`` with the cluster at its current revision.

    Raises:
        Compacted: that revision was compacted before the end of the comparison.
    """
    revision = client.get(keys.key, count_only=True).header.revision
    plan = ExactPlan(keys, past.revision, revision, file)
    present = paginate(lambda request: client.call(request, RangeResponse), keys, plan.revision)
    try:
        plan.compare(past.keys(keys), present, progress)
    except Compacted:
        raise compacted_meanwhile(plan.revision) from None
    return plan


def compacted_meanwhile(revision: Revision) -> Compacted:
    """Return the error for a compaction of the compared revision before the first write."""
    return Compacted(
        f"the cluster's revision {revision} was still needed, so nothing was written: repeat the command"
    )
