"""Checks that the server never renews a client's lease on its own, so that a frozen client loses its lease."""

from __future__ import annotations

from typing import Final

from tests.simulation.history import Call
from tests.simulation.invariants.invariant import Invariant, Observed, require
from zetcd.common.scalars import LeaseID
from zetcd.messages.codec import decoder_of
from zetcd.messages.lease import LeaseGrantRequest, LeaseKeepAliveRequest, LeaseTimeToLiveRequest
from zetcd.messages.node import LeaderRequest

_QUESTIONS: Final = decoder_of(tuple[LeaseKeepAliveRequest | LeaseTimeToLiveRequest, ...])


class RenewedByClient(Invariant):
    """Detects gateways that renew a lease even though the client never sent a keepalive."""

    def __init__(self) -> None:
        self._never_renewed: set[LeaseID] = set()

    def called(self, call: Call) -> None:
        if isinstance(call.request, LeaseGrantRequest):
            self._never_renewed.add(call.request.id)
        elif isinstance(call.request, LeaseKeepAliveRequest):
            self._never_renewed.discard(call.request.id)

    def asked_leader(self, node: Observed, message: LeaderRequest) -> None:
        for question in _QUESTIONS.decode(message.body):
            require(
                type(question) is not LeaseKeepAliveRequest
                or question.id not in self._never_renewed,
                "renewed by client",
                f"{node.name} renews lease {question.id}, which its client has never renewed",
            )
