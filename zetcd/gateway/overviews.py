"""Asks the supervisor for overviews. It answers from memory, so they need no quorum."""

from __future__ import annotations

from collections.abc import Callable
from typing import cast

from zetcd.gateway.auth.guard import Guard
from zetcd.gateway.pending import Pending, Replies
from zetcd.messages.browse import OverviewRequest, OverviewResponse
from zetcd.messages.cluster import StatusRequest
from zetcd.messages.kv import ResponseHeader
from zetcd.messages.node import OverviewAnswer, OverviewQuery


class Overviews:
    """The requests of one gateway that wait for the supervisor."""

    def __init__(
        self, replies: Replies, guard: Guard, header: Callable[[], ResponseHeader]
    ) -> None:
        """Start empty."""
        self._replies = replies
        self._guard = guard
        self._header = header
        self._waiting: dict[int, Pending] = {}
        self._last_id = 0

    def ask(self, pending: Pending) -> OverviewQuery:
        """Return the question. A caller who may not ask for the status gets only the verdict, which is public."""
        caller = pending.caller
        needs_user = caller is not None and not self._guard.seems_allowed(caller, StatusRequest())
        self._last_id += 1
        self._waiting[self._last_id] = pending
        since = cast(OverviewRequest, pending.request).since
        return OverviewQuery(self._last_id, since, needs_user)

    def answered(self, answer: OverviewAnswer) -> None:
        """Hand out an overview."""
        pending = self._waiting.pop(answer.request_id, None)
        if pending is not None:
            self._replies.answer(pending, OverviewResponse(self._header(), answer.overview))

    def forget_expired(self) -> None:
        """Forget the requests that have timed out."""
        self._waiting = {number: each for number, each in self._waiting.items() if each.is_open}
