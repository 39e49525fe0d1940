"""Serves reads other than ranges: hashes, leases and their keys, key changes, alarms, users, roles and limits.

Only keys are versioned. A multi-step listing of leases, lease keys, users or roles includes every item that exists for
the duration of the listing. Items added or removed while it is running may or may not appear.
"""

from __future__ import annotations

import struct
from bisect import bisect_left, bisect_right
from collections import Counter
from collections.abc import Callable, Iterator
from itertools import islice
from typing import Final

from msgspec.structs import replace

from zetcd.common.scalars import LeaseID
from zetcd.core.apply.alarms import load_alarms
from zetcd.core.apply.auth_tables import AuthTables
from zetcd.core.apply.tables import load_lease
from zetcd.core.auth.ranges import FROM_KEY, Ranges
from zetcd.core.auth.slices import in_slices
from zetcd.core.lease import Lease
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.budget import Meter
from zetcd.core.mvcc.hash import HashKV
from zetcd.core.mvcc.index_key import LONG_BYTES, PLAIN_BYTES_MAX, TO_END, index_key, scan_bounds
from zetcd.core.mvcc.key_scan import LONG_KEYS_MAX
from zetcd.core.mvcc.lease_key import pack_lease, unpack_lease
from zetcd.core.mvcc.reading import BYTES_PER_WORK, ReadContext
from zetcd.core.mvcc.record import HEADER_BYTES, lease_of
from zetcd.core.mvcc.revision import TOMBSTONE, decode_entry, entry_bound
from zetcd.core.mvcc.sorter import Sorter
from zetcd.core.mvcc.view import View
from zetcd.gateway.auth import user_answers
from zetcd.gateway.pending import Pending
from zetcd.gateway.reads.long_lists import LongList, ResponseSize
from zetcd.gateway.reads.pages import COUNT_MAX, ITEMS_DEFAULT, PAGE_WORK_MAX, Page, Readable
from zetcd.gateway.reads.turn import ReadIteration, Slice, Slices
from zetcd.messages.auth import (
    Role,
    RoleListRequest,
    RoleListResponse,
    User,
    UserListRequest,
    UserListResponse,
)
from zetcd.messages.base import Message
from zetcd.messages.browse import (
    HistoryRequest,
    HistoryResponse,
    KeyChange,
    LeasePageRequest,
    LeasePageResponse,
    ListedLease,
)
from zetcd.messages.cluster import AlarmRequest, AlarmResponse, AlarmType, HashKVRequest
from zetcd.messages.lease import LeaseLeasesResponse, LeaseTimeToLiveResponse
from zetcd.messages.limits import LimitListResponse

#: Number of records, leases or keys to read per step.
STEP_RECORDS: Final = 1_000
#: Sort key for leases: the granted TTL followed by the id. The id is offset to make it non-negative.
_LEASE_ORDER: Final = struct.Struct(">QQ")
_ID_SHIFT: Final = 2**63
_ID_BYTES: Final = 9

#: A callback that raises an error unless the caller may read the given keys. Not used if the caller may read all keys.
KeyCheck = Callable[[list[bytes]], None]
#: Number of lease keys to fetch at a time for a caller with restricted permissions. This is kept small because the
#: caller might not have access to most of them.
_SEEK_KEYS: Final = 8
#: Fixed number of bytes that each lease adds to the page size.
_LEASE_BYTES: Final = 80
#: Fixed number of bytes that each attached key adds to the page size.
_KEY_BYTES: Final = 4
#: The cost of reading a long key, in work units. Long keys must be read from their records, and a record can be as
#: large as a request.
_LONG_KEY_WORK: Final = 250
_LEASE_WORK: Final = 8
_CHANGE_BYTES: Final = 100


def hash_history(iteration: ReadIteration, request: HashKVRequest) -> Slices:
    """Compute the HashKV response incrementally."""
    hash_kv = HashKV(request.revision)
    while (result := hash_kv.step(iteration.transaction, records_max=STEP_RECORDS)) is None:
        yield Slice(2 * STEP_RECORDS)
    yield Slice(STEP_RECORDS, result.response(iteration.term), is_last=True)


def _lease_batches(iteration: ReadIteration) -> Iterator[list[Lease]]:
    """Yield all leases in batches. Each batch is read using the current event loop iteration's transaction."""
    start = b""
    while True:
        stored = iteration.transaction.table(Table.LEASE).scan(start, None)
        keys = [key for key, _ in islice(stored, STEP_RECORDS)]
        leases = [load_lease(iteration.transaction, unpack_lease(key)) for key in keys]
        yield [lease for lease in leases if lease is not None]
        if len(keys) < STEP_RECORDS:
            return
        start = keys[-1] + b"\0"


def _key_batches(iteration: ReadIteration, lease: LeaseID) -> Iterator[tuple[list[bytes], int]]:
    """Yield a lease's keys in batches, along with each batch's cost. A full batch uses an entire step's budget."""
    start = b""
    while True:
        table = iteration.transaction.table(Table.LEASE_KEYS)
        places = table.values_from(pack_lease(lease), start, STEP_RECORDS)
        is_last, cost = len(places) < STEP_RECORDS, 1 + len(places)
        if any(len(place) > PLAIN_BYTES_MAX for place in places):
            is_last, cost = len(places) <= LONG_KEYS_MAX, STEP_RECORDS
            places = places[:LONG_KEYS_MAX]
        yield sorted([iteration.view.full_key(place) for place in places]), cost
        if is_last:
            return
        start = places[-1] + b"\0"


def list_leases(
    iteration: ReadIteration, pending: Pending, meter: Meter, check: KeyCheck | None
) -> Slices:
    """List all leases, sorted by granted TTL and then by id. The caller must have read access to all attached keys."""
    header = iteration.header()
    if check is not None:
        yield from _check_keys_of_leases(iteration, meter, check)
    reading = ReadContext()

    def records() -> Iterator[list[bytes]]:
        for leases in _lease_batches(iteration):
            reading.work += 2 * len(leases)
            yield [_LEASE_ORDER.pack(each.granted_ttl, each.id + _ID_SHIFT) for each in leases]

    sorter = Sorter(records, reading, iteration.memory_bytes_max)
    size = ResponseSize(iteration.unsplit_bytes_max)
    ids: LongList[LeaseID] = LongList(size)
    while not sorter.is_done:
        taken = [_LEASE_ORDER.unpack(each)[1] - _ID_SHIFT for each in sorter.take(STEP_RECORDS)]
        meter.charge_response(_ID_BYTES * len(taken))
        ids.extend(taken, _ID_BYTES * len(taken))
        if reading.work >= STEP_RECORDS:
            yield Slice(reading.work, held_bytes=reading.held_bytes + size.bytes)
            reading.work = 0
    pending.parts_bytes = size.encoded_bytes
    yield Slice(reading.work, LeaseLeasesResponse(header, ids.field()), is_last=True)


def _check_keys_of_leases(iteration: ReadIteration, meter: Meter, check: KeyCheck) -> Slices:
    cost = 0
    for leases in _lease_batches(iteration):
        for lease in leases:
            for keys, batch_cost in _key_batches(iteration, lease.id):
                meter.charge_keys(len(keys))
                check(keys)
                cost += 4 + batch_cost
                if cost >= STEP_RECORDS:
                    yield Slice(cost)
                    cost = 0


def list_keys_of_lease(
    iteration: ReadIteration, pending: Pending, meter: Meter, check: KeyCheck | None
) -> Slices:
    """Add a lease's keys to the leader's time-to-live response."""
    response = pending.leader_response
    assert isinstance(response, LeaseTimeToLiveResponse)
    size = ResponseSize(iteration.unsplit_bytes_max)
    listed: LongList[bytes] = LongList(size)
    for keys, cost in _key_batches(iteration, response.id):
        if load_lease(iteration.transaction, response.id) is None:
            yield Slice(
                cost, LeaseTimeToLiveResponse(iteration.header(), response.id, -1), is_last=True
            )
            return
        if check is not None:
            check(keys)
        keys_bytes = sum(map(len, keys)) + 2 * len(keys)
        meter.charge_keys(len(keys))
        meter.charge_response(keys_bytes)
        listed.extend(keys, keys_bytes)
        if cost >= STEP_RECORDS:
            yield Slice(cost, held_bytes=size.bytes)
    pending.parts_bytes = size.encoded_bytes
    yield Slice(STEP_RECORDS // 10, replace(response, keys=listed.field()), is_last=True)


def list_alarms(iteration: ReadIteration, request: AlarmRequest) -> Slices:
    """List the alarms. There are at most two per member."""
    alarms = load_alarms(iteration.transaction)
    wanted = [each for each in alarms if request.alarm in (AlarmType.NONE, each.alarm)]
    yield Slice(cost=1, response=AlarmResponse(iteration.header(), tuple(wanted)), is_last=True)


def read_auth_info(iteration: ReadIteration, query: user_answers.AuthQuery) -> Slices:
    """Handle a query about users or roles. Only administrators can create users and roles or list all of them."""
    names: list[str] = []
    response: Message
    if isinstance(query, UserListRequest):
        yield from _collect_names(
            lambda first: AuthTables(iteration.transaction).users(first), names
        )
        response = UserListResponse(iteration.header(), tuple(names))
    elif isinstance(query, RoleListRequest):
        yield from _collect_names(
            lambda first: AuthTables(iteration.transaction).roles(first), names
        )
        response = RoleListResponse(iteration.header(), tuple(names))
    else:
        response = user_answers.build_response(
            AuthTables(iteration.transaction), query, iteration.header()
        )
    yield Slice(STEP_RECORDS // 10, response, is_last=True)


def _collect_names[Named: (User, Role)](
    read_from: Callable[[str], Iterator[Named]], names: list[str]
) -> Slices:
    for found, has_more in in_slices(read_from):
        names += [each.name for each in found]
        if has_more:
            yield Slice(STEP_RECORDS)


def list_limits(iteration: ReadIteration) -> Slices:
    """List the limits and their usage. There are at most 1,000 limits."""
    users = {each.user for each in AuthTables(iteration.transaction).limits() if each.leases}
    owned: Counter[str] = Counter()
    if users:
        for leases in _lease_batches(iteration):
            owned.update([lease.owner for lease in leases if lease.owner in users])
            yield Slice(1 + 2 * len(leases))
    uses = user_answers.limits_in_use(iteration.transaction, owned)
    yield Slice(len(uses), LimitListResponse(iteration.header(), uses), is_last=True)


def list_lease_page(
    iteration: ReadIteration, request: LeasePageRequest, meter: Meter, readable: Readable
) -> Slices:
    """List one page of leases in a single step.

    Callers with restricted permissions only see leases with at least one key that they can read.
    """
    reading = _LeasePageBuilder(iteration, Page(request.limit, meter), readable)
    leases: list[ListedLease] = []
    following = 0
    for stored, _ in iteration.transaction.table(Table.LEASE).scan(pack_lease(request.start), None):
        lease_id = unpack_lease(stored)
        if reading.is_exhausted or not reading.add(lease_id, request.keys, leases):
            following = lease_id
            break
    yield Slice(
        reading.work, LeasePageResponse(iteration.header(), tuple(leases), following), is_last=True
    )


class _LeasePageBuilder:
    """Builds one page of leases."""

    def __init__(self, context: ReadIteration, page: Page, readable: Readable) -> None:
        self._context = context
        self._page = page
        self._ranges = Ranges((low, high or FROM_KEY) for low, high in readable)
        self._reads_all = self._ranges.covers(b"\0", FROM_KEY)
        bounds = [scan_bounds(low, high or TO_END) for low, high in readable]
        self._starts = [start for start, _ in bounds]
        self._stops = [stop or b"\xff" * (LONG_BYTES + 1) for _, stop in bounds]
        self.work = 0
        self.is_exhausted = False

    def add(self, lease_id: LeaseID, keys_max: int, leases: list[ListedLease]) -> bool:
        """Add a lease to the page if the caller may see the lease.

        Return False if the lease has to be deferred to the next page.
        """
        is_first = not self.work
        keys, is_partial = self._keys_of(lease_id)
        if self.is_exhausted and is_partial and not is_first:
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
        lease = load_lease(self._context.transaction, lease_id)
        assert lease is not None
        leases.append(ListedLease(lease_id, lease.granted_ttl, len(keys), is_partial, tuple(shown)))
        return True

    def _keys_of(self, lease_id: LeaseID) -> tuple[list[bytes], bool]:
        """Return the first few readable keys attached to a lease, and whether there may be more."""
        keys: list[bytes] = []
        self.work += _LEASE_WORK
        for place in self._index_keys(lease_id):
            if place and len(keys) >= COUNT_MAX:
                self.is_exhausted = self.work >= PAGE_WORK_MAX
                return keys, True
            if self.work >= PAGE_WORK_MAX or (place and not self._page.visit()):
                self.is_exhausted = True
                return keys, True
            self.work += 1 if len(place) <= PLAIN_BYTES_MAX else _LONG_KEY_WORK
            key = self._context.view.full_key(place)
            if key and (self._reads_all or self._ranges.covers(key)):
                keys.append(key)
        self.is_exhausted = self.work >= PAGE_WORK_MAX
        return keys, False

    def _index_keys(self, lease_id: LeaseID) -> Iterator[bytes]:
        """Yield a lease's index keys that fall within the readable ranges. Yield b"" when seeking to the next range."""
        table, packed = self._context.transaction.table(Table.LEASE_KEYS), pack_lease(lease_id)
        count = COUNT_MAX + 1 if self._reads_all else _SEEK_KEYS
        start = b""
        while (at := bisect_right(self._stops, start)) < len(self._stops):
            places = table.values_from(packed, max(start, self._starts[at]), count)
            within = bisect_left(places, self._stops[at])
            yield from places[:within]
            if within < len(places):
                start = places[within]
                yield b""
            elif len(places) == count:
                start = places[-1] + b"\0"
            else:
                return


def list_changes(iteration: ReadIteration, request: HistoryRequest, meter: Meter) -> Slices:
    """List the changes to a key based on its index entries, and estimate when each change was applied."""
    view, page = iteration.view, Page(request.limit, meter)
    meter.charge_keys(1)
    changes: list[KeyChange] = []
    work = 0
    entries = _entries(view, request)
    for entry in entries:
        if work >= PAGE_WORK_MAX or not page.add(_CHANGE_BYTES):
            break
        revision, _, _, version, flags = decode_entry(entry)
        times = iteration.times.between(revision)
        if flags & TOMBSTONE:
            changes.append(KeyChange(revision, 0, 0, 0, *times))
            continue
        record = view.record(request.key, entry)
        size = len(record) - HEADER_BYTES - len(request.key)
        changes.append(KeyChange(revision, version, size, lease_of(record), *times))
        work += 2 + len(record) // BYTES_PER_WORK
    more = len(changes) < len(entries)
    compacted = max(0, view.state.compact_revision)
    yield Slice(
        work, HistoryResponse(iteration.header(), tuple(changes), more, compacted), is_last=True
    )


def _entries(view: View, request: HistoryRequest) -> list[bytes]:
    """Return the requested index entries plus one extra. Entries that are compacted but not yet removed are skipped."""
    compacted = view.state.compact_revision
    before = request.before or view.state.current_revision + 1
    bound = entry_bound(max(before - 1, compacted))
    count = (request.limit or ITEMS_DEFAULT) + 1
    entries = []
    for entry in view.index.values_from(index_key(request.key), bound, count):
        revision, _, _, _, flags = decode_entry(entry)
        if revision < before and not (revision < compacted and flags & TOMBSTONE):
            entries.append(entry)
        if revision <= compacted:
            break
    return entries
