"""Tracks peer versions, reports them to the apply actor, and rejects peers whose version is too old."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import structlog

import zetcd
from zetcd.common.scalars import NodeID
from zetcd.common.version import LOG_VERSION, first_release_with, is_release
from zetcd.compat.old_peers import infer_version
from zetcd.messages.base import Message
from zetcd.messages.cluster import ClusterVersion
from zetcd.messages.node import MemberVersion, PeerIntroduction, RunningVersions
from zetcd.runtime.peers.links import PeerFrame

#: The maximum number of senders to track. A limit is needed because anyone can send frames. The oldest sender is
#: evicted first.
_SENDERS_MAX: Final = 64
#: How often to remind the apply actor that a member is running 0.1.0. The apply actor proposes a correction to that
#: member's published version, but the proposal can be lost.
_REMINDER_SECONDS: Final = 1.0
_WARNING_SECONDS: Final = 10.0


class PeerVersions:
    """Tracks the version that each member was running as of its most recent frame."""

    def __init__(self, send_to_apply: Callable[[RunningVersions], object], node_id: NodeID) -> None:
        self._send_to_apply = send_to_apply
        self._own = MemberVersion(node_id, LOG_VERSION, zetcd.__version__)
        self._peers: dict[NodeID, MemberVersion] = {}
        self._next_reminder: dict[NodeID, float] = {}
        self.cluster = ClusterVersion()
        self._next_warning = 0.0

    def refuses_unversioned(self, sender: NodeID, now: float) -> bool:
        """Return whether a frame that does not specify a version should be ignored.

        A member that sends no version is running 0.2.0 or earlier, and would apply writes that newer members reject or
        fence off.
        """
        if not self.cluster.log_version:
            return False
        if now >= self._next_warning:
            self._next_warning = now + _WARNING_SECONDS
            needed = first_release_with(self.cluster.log_version)
            reason = f"member {sender:016x} is running a version older than 0.3.0, but the cluster requires {needed}"
            structlog.get_logger().warning("rejected a peer", reason=reason)
        return True

    def record_version(self, frame: PeerFrame, message: Message, now: float) -> None:
        """Determine the sender's version from a frame and its decoded message, and record it."""
        known = self._peers.get(frame.sender)
        if (
            known is None
            or known.log_version != frame.log_version
            or not known.log_version
            or type(message) is PeerIntroduction
        ):
            self._update(known, frame, message, now)

    def _update(
        self, known: MemberVersion | None, frame: PeerFrame, message: Message, now: float
    ) -> None:
        sender, before = frame.sender, None if known is None else known.log_version
        log_version = frame.log_version or infer_version(message, frame.body[0], before)
        if log_version is None:
            return
        if isinstance(message, PeerIntroduction) and is_release(message.release):
            found = MemberVersion(sender, log_version, message.release)
        elif known is not None and log_version == before:
            found = known
        else:
            found = MemberVersion(sender, log_version, first_release_with(log_version))
        if found != known:
            self._store_version(found, is_news=known is not None or log_version != LOG_VERSION)
            self.send()
        if not log_version and now >= self._next_reminder.get(sender, 0.0):
            self._next_reminder[sender] = now + _REMINDER_SECONDS
            self.send((sender,))

    def _store_version(self, found: MemberVersion, *, is_news: bool) -> None:
        self._peers[found.id] = found
        if len(self._peers) > _SENDERS_MAX:
            earliest = next(iter(self._peers))
            del self._peers[earliest]
            self._next_reminder.pop(earliest, None)
        elif is_news:
            log = structlog.get_logger()
            log.info("detected member version", member=f"{found.id:016x}", version=found.release)

    def send(self, oldest: tuple[NodeID, ...] = ()) -> None:
        """Send all peer versions to the apply actor.

        ``oldest`` lists the members that have just been seen running version 0.1.0.
        """
        self._send_to_apply(RunningVersions((*self._peers.values(), self._own), oldest))
