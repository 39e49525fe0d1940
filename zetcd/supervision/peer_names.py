"""Resolves peer host names on behalf of the raft actor, which must never block on DNS."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from zetcd.actors.actor import RAFT
from zetcd.actors.parts import Part, plain
from zetcd.common.name_lookup import NameAnswer, NameLookups
from zetcd.messages.base import Message
from zetcd.messages.node import NameFound, NamesWanted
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
        return Part({NamesWanted: plain(self._look_up)}, advance=self._advance)

    def fileno(self) -> int:
        return self._names.fileno()

    def _advance(self, now: float) -> None:
        for answer in self._names.answers():
            self._tell_found(answer)

    def _look_up(self, wanted: NamesWanted) -> None:
        """Start resolving host names for the raft actor, and resend cached addresses in case it has restarted."""
        if len(self._name_errors) > _NAMES_MAX:
            self._name_errors.clear()
        for name in wanted.names:
            self._names.start(name)
            if name in self._names.known:
                self._send(RAFT, NameFound(name, self._names.known[name]))

    def _tell_found(self, answer: NameAnswer) -> None:
        if answer.error != self._name_errors.get(answer.name, ""):
            # The lookup is retried every second, so only log each error once.
            if answer.error:
                self._log.warning(
                    "cannot look up the name of a peer", host=answer.name, error=answer.error
                )
            self._name_errors[answer.name] = answer.error
        self._send(RAFT, NameFound(answer.name, answer.addresses))
