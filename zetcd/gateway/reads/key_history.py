"""Lists the changes of one key from its entries in the index, and estimates when each was applied."""

from __future__ import annotations

from typing import Final

from zetcd.gateway.reads.pages import ITEMS_DEFAULT, PAGE_WORK_MAX, Page
from zetcd.gateway.reads.turn import Slice, Slices, Turn
from zetcd.messages.browse import HistoryRequest, HistoryResponse, KeyChange
from zetcd.mvcc.budget import Meter
from zetcd.mvcc.index_key import index_key
from zetcd.mvcc.reading import BYTES_PER_WORK
from zetcd.mvcc.record import HEADER_BYTES, lease_of
from zetcd.mvcc.revision import TOMBSTONE, decode_entry, entry_bound, record_key_of
from zetcd.mvcc.view import View

_CHANGE_BYTES: Final = 100


def list_changes(turn: Turn, request: HistoryRequest, meter: Meter) -> Slices:
    """Read one page in one step. Large values make it short: each is read for its size."""
    view, page = turn.view, Page(request.limit, meter)
    meter.visit(1)
    changes: list[KeyChange] = []
    work = 0
    entries = _entries(view, request)
    for entry in entries:
        if work >= PAGE_WORK_MAX or not page.add(_CHANGE_BYTES):
            break
        revision, _, _, version, flags = decode_entry(entry)
        times = turn.times.between(revision)
        if flags & TOMBSTONE:
            changes.append(KeyChange(revision, 0, 0, 0, *times))
            continue
        record = view.rev.get_many([record_key_of(entry)])[0]
        size = len(record) - HEADER_BYTES - len(request.key)
        changes.append(KeyChange(revision, version, size, lease_of(record), *times))
        work += 2 + len(record) // BYTES_PER_WORK
    more = len(changes) < len(entries)
    compacted = max(0, view.state.compact_revision)
    yield Slice(work, HistoryResponse(turn.header(), tuple(changes), more, compacted), True)


def _entries(view: View, request: HistoryRequest) -> list[bytes]:
    """Return the wanted entries and one more, without those that a running compaction has yet to remove."""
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
