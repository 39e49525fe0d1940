"""Tracks peer versions, and reports them to the apply actor."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import structlog

import zetcd
from zetcd.common.scalars import NodeID
from zetcd.common.version import LOG_VERSION, first_release_with, is_release
from zetcd.messages.base import Message
from zetcd.messages.cluster import ClusterVersion
from zetcd.messages.node import MemberVersion, PeerIntroduction, RunningVersions
from zetcd.runtime.peers.links import PeerFrame

#: The maximum number of senders to track. A limit is needed because anyone can send frames. The oldest sender is
#: evicted first.
_SENDERS_MAX: Final = 64


class PeerVersions:
    """Tracks the version that each member was running as of its most recent frame."""

    def __init__(self, send_to_apply: Callable[[RunningVersions], object], node_id: NodeID) -> None:
        self._send_to_apply = send_to_apply
        self._own = MemberVersion(node_id, LOG_VERSION, zetcd.__version__)
        self._peers: dict[NodeID, MemberVersion] = {}
        self.cluster = ClusterVersion()

    def record_version(self, frame: PeerFrame, message: Message) -> None:
        """Determine the sender's version from a frame and its decoded message, and record it."""
        sender, log_version = frame.sender, frame.log_version
        known = self._peers.get(sender)
        if type(message) is PeerIntroduction and is_release(message.release):
            found = MemberVersion(sender, log_version, message.release)
        elif known is not None and known.log_version == log_version:
            return
        else:
            found = MemberVersion(sender, log_version, first_release_with(log_version))
        if found != known:
            self._store_version(found, is_news=known is not None or log_version != LOG_VERSION)
            self.send()

    def _store_version(self, found: MemberVersion, *, is_news: bool) -> None:
        self._peers[found.id] = found
        if len(self._peers) > _SENDERS_MAX:
            del self._peers[next(iter(self._peers))]
        elif is_news:
            log = structlog.get_logger()
            log.info("detected member version", member=f"{found.id:016x}", version=found.release)

    def send(self) -> None:
        """Send all peer versions to the apply actor."""
        self._send_to_apply(RunningVersions((*self._peers.values(), self._own)))
