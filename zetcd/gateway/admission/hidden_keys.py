"""Finds the keys that nobody may read after a recovery, because they are attached to a short inherited lease.

The store has no index of inherited leases, so a gateway searches its leases in steps, and keeps the keys in a sorted
list. A single key can be looked up in the store meanwhile.

Invariants
    - A key is hidden if the search found it and the store still has it on the same lease, for gets and ranges alike.
    - A call's work is limited by `STEP_RECORDS` and by the size of the request, whatever the size of the store.
"""

from bisect import bisect_left, insort
from typing import Final, NamedTuple

from zetcd.common.scalars import LeaseID
from zetcd.core.apply.tables import inherited_leases, load_lease
from zetcd.core.lease import Lease
from zetcd.core.mvcc.backend import ReadTransaction, Table
from zetcd.core.mvcc.index_key import has_plain_bounds, index_key, scan_bounds
from zetcd.core.mvcc.lease_key import pack_lease
from zetcd.core.mvcc.record import lease_of
from zetcd.core.mvcc.revision import ENTRY_FLAGS, HAS_LEASE
from zetcd.core.mvcc.view import View
from zetcd.gateway.admission.revealed import Revealed

#: The number of leases or keys that a step looks at.
STEP_RECORDS: Final = 1_000
#: The most keys in the list, which then takes about 10 MB. Further keys are only known to lie between two bounds.
LISTED_KEYS_MAX: Final = 65_536


class Hidden(NamedTuple):
    """The reason why a request has to wait."""

    #: The index key of a hidden key, or empty if the gateway needs only a few more steps to decide.
    place: bytes = b""
    lease: LeaseID = 0
    ttl: int = 0


_UNDECIDED: Final[Hidden] = Hidden()


def hidden_at(transaction: ReadTransaction, place: bytes, lease_id: LeaseID) -> Hidden | None:
    """Return the reason to wait for an index key, if it is still attached to this lease and the lease hides it."""
    if transaction.table(Table.LEASE_KEYS).seek_value(pack_lease(lease_id), place) != place:
        return None
    lease = load_lease(transaction, lease_id)
    return Hidden(place, lease_id, lease.granted_ttl) if lease and lease.hides_keys else None


class HiddenKeys:
    """What a gateway knows about the hidden keys of one store."""

    def __init__(self, listed_max: int = LISTED_KEYS_MAX) -> None:
        self._listed_max = listed_max
        #: Where the search continues in the table of leases, or None if it has seen them all.
        self._next_lease: bytes | None = b""
        #: The leases whose keys are not listed yet, and where the keys of the last one continue.
        self._unlisted: list[Lease] = []
        self._next_place = b""
        #: The index keys with their leases, sorted.
        self._listed: list[tuple[bytes, LeaseID]] = []
        #: The lowest and the highest index key that did not fit into the list, or empty.
        self._low = self._high = b""
        #: The leases that may still hide a key, by TTL. No list is empty.
        self._leases: dict[int, list[LeaseID]] = {}
        self._lookups_left = 0

    @property
    def is_searching(self) -> bool:
        return self._next_lease is not None or bool(self._unlisted)

    @property
    def longest_ttl(self) -> int:
        """The longest TTL among the leases that may still hide a key, or 0 if none is known."""
        return max(self._leases, default=0)

    @property
    def leases_count(self) -> int:
        return sum([len(each) for each in self._leases.values()])

    def advance(self, transaction: ReadTransaction) -> None:
        """Continue the search by one step, or forget some of the leases that hide nothing any more."""
        if not self.is_searching:
            self._last_to_expire(transaction)
            return
        if not self._unlisted and self._next_lease is not None:
            leases, self._next_lease = inherited_leases(transaction, self._next_lease, STEP_RECORDS)
            self._unlisted = [each for each in leases if each.hides_keys]
        if self._unlisted:
            self._list_keys(transaction)

    def _list_keys(self, transaction: ReadTransaction) -> None:
        attached, left = transaction.table(Table.LEASE_KEYS), STEP_RECORDS
        while self._unlisted and left > 0:
            lease = self._unlisted[-1]
            places = attached.values_from(pack_lease(lease.id), self._next_place, left)
            if places and not self._next_place:
                self._leases.setdefault(lease.granted_ttl, []).append(lease.id)
            room = self._listed_max - len(self._listed)
            for place in places[:room]:
                insort(self._listed, (place, lease.id))
            if len(places) > room:
                self._low = min(self._low or places[room], places[room])
                self._high = max(self._high, places[-1])
            if len(places) < left:
                self._unlisted.pop()
                self._next_place = b""
            else:
                self._next_place = places[-1] + b"\0"
            left -= max(1, len(places))

    def _last_to_expire(self, transaction: ReadTransaction) -> Hidden | None:
        """Return a hidden key with the longest TTL. Leases that hide nothing any more are forgotten on the way."""
        attached = transaction.table(Table.LEASE_KEYS)
        for _ in range(STEP_RECORDS):
            if not (ttl := self.longest_ttl):
                return None
            leases = self._leases[ttl]
            place = attached.get(pack_lease(leases[-1]))
            if place is not None and (hidden := hidden_at(transaction, place, leases[-1])):
                return hidden
            leases.pop()
            if not leases:
                del self._leases[ttl]
        return _UNDECIDED

    def first_among(self, transaction: ReadTransaction, read: list[Revealed]) -> Hidden | None:
        """Return the reason why a request that reads these keys has to wait, or None if it need not."""
        view = View(transaction)
        self._lookups_left = STEP_RECORDS
        for each in read:
            if 0 < each.revision < view.state.compact_revision:
                # The read fails, which tells a watcher to list its keys again.
                continue
            if each.range_end:
                hidden = self._in_range(transaction, view, each)
            elif hidden := _of_key(transaction, view, each.key):
                is_found = self._in_range(transaction, view, Revealed(each.key, each.key + b"\0"))
                hidden = hidden if is_found else None
            if hidden is not None:
                return hidden
        return None

    def _in_range(self, transaction: ReadTransaction, view: View, read: Revealed) -> Hidden | None:
        if self.is_searching:
            return _UNDECIDED
        start, stop = scan_bounds(read.key, read.range_end)
        if self._high and start <= self._high and (stop is None or self._low < stop):
            return self._last_to_expire(transaction)
        listed = self._listed
        first = at = bisect_left(listed, (start,))
        hidden: Hidden | None = None
        while hidden is None and at < len(listed) and (stop is None or listed[at][0] < stop):
            self._lookups_left -= 1
            if self._lookups_left < 0:
                hidden = _UNDECIDED
            elif (hidden := hidden_at(transaction, listed[at][0], listed[at][1])) is None:
                at += 1
        del listed[first:at]
        if hidden is None or not (hidden.place and read.is_first_only):
            return hidden
        is_ordered = has_plain_bounds(read.key, hidden.place)
        return (
            None
            if is_ordered and view.count_some(start, hidden.place, None, STEP_RECORDS)[0]
            else hidden
        )


def _of_key(transaction: ReadTransaction, view: View, key: bytes) -> Hidden | None:
    entry = view.entry(key) if key else None
    if entry is None or not entry[ENTRY_FLAGS] & HAS_LEASE:
        return None
    return hidden_at(transaction, index_key(key), lease_of(view.record(key, entry)))
