"""Lists leases a page at a time. A caller who may not read all keys sees the leases of the keys that it may read."""

from __future__ import annotations

from typing import Final

from zetcd.apply.tables import load_lease
from zetcd.auth.ranges import FROM_KEY, Ranges
from zetcd.gateway.reads.pages import COUNT_MAX, PAGE_WORK_MAX, Page, Readable
from zetcd.gateway.reads.turn import Slice, Slices, Turn
from zetcd.messages.browse import LeasePageRequest, LeasePageResponse, ListedLease
from zetcd.mvcc.backend import Table
from zetcd.mvcc.budget import Meter
from zetcd.mvcc.index_key import PLAIN_BYTES_MAX
from zetcd.mvcc.lease_key import pack_lease, unpack_lease
from zetcd.scalars import LeaseID

#: What a lease counts beside its keys, and a key beside its bytes.
_LEASE_BYTES: Final = 80
_KEY_BYTES: Final = 4
#: A long key is read from its record, which may be as large as a request.
_LONG_KEY_WORK: Final = 250
_LEASE_WORK: Final = 8


def list_lease_page(
    turn: Turn, request: LeasePageRequest, meter: Meter, readable: Readable
) -> Slices:
    """Read one page in one step."""
    reading = _LeaseReading(turn, Page(request.limit, meter), readable)
    leases: list[ListedLease] = []
    following = 0
    for stored, _ in turn.transaction.table(Table.LEASE).scan(pack_lease(request.start), None):
        lease_id = unpack_lease(stored)
        if reading.is_spent or not reading.add(lease_id, request.keys, leases):
            following = lease_id
            break
    yield Slice(reading.work, LeasePageResponse(turn.header(), tuple(leases), following), True)


class _LeaseReading:
    """One page while it is read."""

    def __init__(self, turn: Turn, page: Page, readable: Readable) -> None:
        self._turn = turn
        self._page = page
        self._ranges = Ranges((low, high or FROM_KEY) for low, high in readable)
        self._reads_all = self._ranges.covers(b"\0", FROM_KEY)
        self.work = 0
        self.is_spent = False

    def add(self, lease_id: LeaseID, keys_max: int, leases: list[ListedLease]) -> bool:
        """Append a lease unless it is hidden; False: it belongs on the next page."""
        is_first = not self.work
        keys, is_partial = self._keys_of(lease_id)
        if self.is_spent and is_partial and not is_first:
            return False
        if not keys and not self._reads_all:
            return True
        shown, size = [], _LEASE_BYTES
        for key in sorted(keys)[:keys_max]:
            if not leases and size + len(key) + _KEY_BYTES > self._page.bytes_left:
                break
            shown.append(key)
            size += len(key) + _KEY_BYTES
        if not self._page.add(size):
            return False
        lease = load_lease(self._turn.transaction, lease_id)
        assert lease is not None
        leases.append(ListedLease(lease_id, lease.granted_ttl, len(keys), is_partial, tuple(shown)))
        return True

    def _keys_of(self, lease_id: LeaseID) -> tuple[list[bytes], bool]:
        """Return the readable ones among the first keys of a lease, and whether it has further keys."""
        table = self._turn.transaction.table(Table.LEASE_KEYS)
        places = table.values_from(pack_lease(lease_id), b"", COUNT_MAX + 1)
        keys: list[bytes] = []
        self.work += _LEASE_WORK
        for place in places[:COUNT_MAX]:
            if self.work >= PAGE_WORK_MAX or not self._page.visit():
                self.is_spent = True
                return keys, True
            self.work += 1 if len(place) <= PLAIN_BYTES_MAX else _LONG_KEY_WORK
            key = self._turn.view.whole_key(place)
            if self._reads_all or self._ranges.covers(key):
                keys.append(key)
        self.is_spent = self.work >= PAGE_WORK_MAX
        return keys, len(places) > COUNT_MAX
