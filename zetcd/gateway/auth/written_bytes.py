"""Charges each write against the byte rate limits, and corrects the charge when the result arrives.

A write is charged before it is proposed, and the charge is refunded if the write is known to have had no effect.

A put with ``ignore_value`` is called a *copy*, because the store rewrites the existing value even though the request is
small. The actual size is not known until the put is applied, so the initial charge is based on the key's current value
on this member, and is corrected when the result arrives. Each rate limiter allows only one request containing copies to
be in flight at a time.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import Final

from zetcd.common.scalars import Revision
from zetcd.core.mvcc.backend import Backend
from zetcd.core.mvcc.view import View
from zetcd.gateway.admission.checks import PUT_COST_BYTES
from zetcd.gateway.auth.limit_accounts import RateLimiter
from zetcd.gateway.pending import Pending
from zetcd.messages.base import Message
from zetcd.messages.client import UnaryResponse
from zetcd.messages.codec import UnionDecoder
from zetcd.messages.kv import (
    PutRequest,
    PutResponse,
    PutTTLRequest,
    PutTTLResponse,
    TxnRequest,
    TxnResponse,
)
from zetcd.messages.node import ApplyResults
from zetcd.messages.standby import SwitchResponse

#: How long, at minimum, a proposed write counts as in flight while awaiting its result. This applies even if the client
#: gives up sooner.
RESULT_SECONDS: Final = 5.0
_RESPONSE_DECODER: Final = UnionDecoder(UnaryResponse | SwitchResponse)

#: A rate limit charge for a write, as a (rate limiter, key prefix, bytes charged) tuple.
WriteCharge = tuple[RateLimiter, bytes, int]


def has_copy(request: Message, prefix: bytes) -> bool:
    """Return whether a request contains a put with ``ignore_value`` for a key under ``prefix``."""
    if isinstance(request, TxnRequest):
        return any(has_copy(each, prefix) for each in request.success + request.failure)
    if isinstance(request, (PutRequest, PutTTLRequest)):
        return request.ignore_value and request.key.startswith(prefix)
    return False


class WrittenBytes:
    """Tracks a gateway's writes from the time they are charged until their results arrive."""

    def __init__(self) -> None:
        self.backend: Backend | None = None
        #: The writes that have been charged, oldest first. Their number is bounded by the proposal queue and
        #: `RESULT_SECONDS`.
        self._charged: OrderedDict[Pending, list[WriteCharge]] = OrderedDict()

    def size(self, request: Message, prefix: bytes, revision: Revision = 0) -> int:
        """Return how many bytes a request writes under ``prefix``, using the larger branch of a transaction."""
        if isinstance(request, TxnRequest):
            success = sum(self.size(each, prefix, revision) for each in request.success)
            return max(success, sum(self.size(each, prefix, revision) for each in request.failure))
        if isinstance(request, (PutRequest, PutTTLRequest)) and request.key.startswith(prefix):
            if request.ignore_value:
                return PUT_COST_BYTES + self._stored_bytes(request.key, revision)
            return PUT_COST_BYTES + len(request.key) + len(request.value)
        return 0

    def _stored_bytes(self, key: bytes, revision: Revision) -> int:
        """Return the size of a key and its value at a revision.

        The latest value is used if ``revision`` is 0 or has been compacted.
        """
        if self.backend is None:
            return 0
        with self.backend.read() as transaction:
            view = View(transaction)
            entry = view.entry(
                key, revision if revision >= max(view.state.compact_revision, 1) else None
            )
            return 0 if entry is None else view.stored_bytes(entry)

    def charge(self, pending: Pending, payments: list[WriteCharge]) -> None:
        """Charge a write against its rate limits just before it is proposed."""
        self._charged[pending] = payments
        for rate, prefix, size in payments:
            rate.take(size, pending.started)
            rate.copies_count += has_copy(pending.request, prefix)

    def applied(self, pendings: list[Pending], results: ApplyResults, now: float) -> None:
        """Adjust the charges for a batch's requests after the batch has been applied."""
        errors = frozenset(results.errors)
        for position, pending in enumerate(pendings):
            for rate, prefix, size in self._end(pending):
                if position in errors:
                    rate.take(-size, now)
                elif has_copy(pending.request, prefix):
                    response = _RESPONSE_DECODER.decode(results.bodies[position])
                    assert isinstance(response, (PutResponse, PutTTLResponse, TxnResponse))
                    revision = response.header.revision
                    rate.take(self.size(pending.request, prefix, revision) - size, now)

    def forget_ended(self, now: float) -> None:
        """Stop tracking writes that ended without a result, oldest first. Refund any that were never proposed."""
        while self._charged:
            pending = next(iter(self._charged))
            if pending.is_open or (pending.is_proposed and now < pending.started + RESULT_SECONDS):
                return
            for rate, _prefix, size in self._end(pending):
                if not pending.is_proposed:
                    rate.take(-size, now)

    def _end(self, pending: Pending) -> list[WriteCharge]:
        payments = self._charged.pop(pending, [])
        for rate, prefix, _size in payments:
            rate.copies_count -= has_copy(pending.request, prefix)
        return payments
