"""Divides an entry into its requests, because a revision may be in the middle of it."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from msgspec.structs import replace

from zetcd.messages.codec import decoder_of, encode
from zetcd.messages.fence import WRITE_ID_BYTES
from zetcd.messages.lease import LeaseExpireRequest
from zetcd.messages.node import Proposal, ProposalBatch
from zetcd.messages.raft import EntryType, LogEntry

_BATCH_DECODER: Final = decoder_of(ProposalBatch)


def requests_of(entry: LogEntry) -> Iterator[LogEntry]:
    """Yield an entry for each request, which makes one revision at most; all have the index of ``entry``."""
    if entry.type is not EntryType.NORMAL or not entry.data:
        yield entry
        return
    batch = _BATCH_DECODER.decode(entry.data)
    for position, request in enumerate(batch.requests):
        caller = batch.caller_of[position : position + 1]
        write_id = batch.write_ids[position * WRITE_ID_BYTES : (position + 1) * WRITE_ID_BYTES]
        for single in _single(request):
            data = encode(
                replace(batch, requests=(single,), caller_of=caller, write_ids=write_id, fences=())
            )
            yield replace(entry, data=data)


def _single(request: Proposal) -> Iterator[Proposal]:
    """Yield what makes one revision each: leases that end together do so one after the other."""
    if isinstance(request, LeaseExpireRequest):
        for lease_id in request.ids:
            yield replace(request, ids=(lease_id,))
    else:
        yield request
