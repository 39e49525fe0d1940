"""Resolves peer host names on behalf of the raft actor, which must never block on DNS."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from zetcd.actors.actor import RAFT
from zetcd.actors.parts import Part, handlers, on
from zetcd.common.name_lookup import LookupResult, NameLookups
from zetcd.messages.base import Message
from zetcd.messages.node import NameResolved, ResolveNames
from zetcd.runtime.mailbox import Address
from zetcd.telemetry import log as telemetry

#: The maximum number of host names for which the last lookup error is retained.
_NAMES_MAX: Final = 256


class PeerNames:
    """Runs the supervisor's host name lookups."""

    def __init__(self, send: Callable[[Address, Message], object]) -> None:
        self._send = send
        self._log = telemetry.get_logger()
        self._names = NameLookups()
        #: The error that was last logged for each name.
        self._name_errors: dict[str, str] = {}

    def as_part(self) -> Part:
        return Part(handlers(on(ResolveNames, self._look_up)), advance=self._advance)

    def fileno(self) -> int:
        return self._names.fileno()

    def _advance(self, now: float) -> None:
        for response in self._names.results():
            self._send_addresses(response)

    def _look_up(self, wanted: ResolveNames) -> None:
        """Start resolving host names for the raft actor, and resend cached addresses in case it has restarted."""
        if len(self._name_errors) > _NAMES_MAX:
            self._name_errors.clear()
        for name in wanted.names:
            self._names.start(name)
            if name in self._names.known:
                self._send(RAFT, NameResolved(name, self._names.known[name]))

    def _send_addresses(self, response: LookupResult) -> None:
        if response.error != self._name_errors.get(response.name, ""):
            # The lookup is retried every second, so only log each error once.
            if response.error:
                self._log.warning(
                    "cannot look up the name of a peer", host=response.name, error=response.error
                )
            self._name_errors[response.name] = response.error
        self._send(RAFT, NameResolved(response.name, response.addresses))
