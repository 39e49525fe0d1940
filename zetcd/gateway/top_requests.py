"""Serves ``top`` requests. Combines the supervisor's per-member traffic data with the limits in the store."""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from zetcd.gateway.auth.admission import Admission
from zetcd.gateway.pending import Pending, Replies
from zetcd.health.top import top_of
from zetcd.messages.kv import ResponseHeader
from zetcd.messages.top import TopAnswer, TopQuery, TopResponse


class TopRequests:
    """Tracks the ``top`` requests that are waiting for the supervisor.

    The supervisor's next reply answers all of them.
    """

    def __init__(
        self, replies: Replies, admission: Admission, header: Callable[[], ResponseHeader]
    ) -> None:
        self._replies = replies
        self._admission = admission
        self._header = header
        self._waiting: list[Pending] = []

    def ask(self, pending: Pending) -> TopQuery:
        """Queue a request, and return the query to send to the supervisor."""
        self._waiting.append(pending)
        return TopQuery()

    def answered(self, answer: TopAnswer) -> None:
        """Respond to all waiting requests."""
        waiting, self._waiting = self._waiting, []
        if waiting:
            limits, has_users = self._admission.limits.stored, self._admission.identity.is_enabled
            found = top_of(answer.members, limits, has_users=has_users, pressure=answer.pressure)
            top = msgspec.json.encode(found).decode()
            for pending in waiting:
                self._replies.answer(pending, TopResponse(self._header(), top))

    def forget_expired(self) -> None:
        self._waiting = [each for each in self._waiting if each.is_open]
