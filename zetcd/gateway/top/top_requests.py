"""Serves ``top`` requests. Combines the supervisor's per-member traffic data with the limits in the store."""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from zetcd.gateway.auth.auth_interceptor import AuthInterceptor
from zetcd.gateway.pending import Pending, Replies
from zetcd.health.top import top_of
from zetcd.messages.kv import ResponseHeader
from zetcd.messages.top import TopQuery, TopResponse, TopResult


class TopRequests:
    """Tracks the ``top`` requests that are waiting for the supervisor.

    The supervisor's next reply answers all of them.
    """

    def __init__(
        self,
        replies: Replies,
        auth_interceptor: AuthInterceptor,
        header: Callable[[], ResponseHeader],
    ) -> None:
        self._replies = replies
        self._auth_interceptor = auth_interceptor
        self._header = header
        self._waiting: list[Pending] = []

    def query(self, pending: Pending) -> TopQuery:
        """Queue a request, and return the query to send to the supervisor."""
        self._waiting.append(pending)
        return TopQuery()

    def on_response(self, response: TopResult) -> None:
        """Respond to all waiting requests."""
        waiting, self._waiting = self._waiting, []
        if waiting:
            limits, has_users = (
                self._auth_interceptor.limits.stored,
                self._auth_interceptor.identity.is_enabled,
            )
            found = top_of(
                response.members, limits, has_users=has_users, pressure=response.pressure
            )
            top = msgspec.json.encode(found).decode()
            for pending in waiting:
                self._replies.respond(pending, TopResponse(self._header(), top))

    def remove_expired(self) -> None:
        self._waiting = [each for each in self._waiting if each.is_open]
