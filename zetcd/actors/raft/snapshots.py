"""Passes snapshot offers between the raft core and the snapshot actor, which transfers the files."""

from __future__ import annotations

from typing import Final

import msgspec
import structlog

from zetcd.actors.actor import APPLY, SNAPSHOT
from zetcd.actors.parts import NEVER, Part, handlers, on, on_timed
from zetcd.actors.raft.peers import Peers
from zetcd.config import Config
from zetcd.core.raft.raw_node import RawNode
from zetcd.errors import NothingToRestore
from zetcd.messages.damage import CheckpointNeeded
from zetcd.messages.digest import DigestQuery, DigestResult
from zetcd.messages.node import HashProgress, HashReply
from zetcd.messages.raft import InstallSnapshot
from zetcd.messages.snapshot import CatchUpAdvice, SnapshotFetch, SnapshotFetched, SnapshotServer
from zetcd.messages.storage import ApplyState
from zetcd.runtime.mailbox import Address, Mailbox

#: How long the apply actor waits before retrying a checkpoint that it could not read.
_READ_RETRY_SECONDS: Final = 5.0


class Snapshots:
    """Handles the raft actor's side of snapshot transfers."""

    def __init__(self, config: Config, mailbox: Mailbox, peers: Peers) -> None:
        self._config = config
        self._mailbox = mailbox
        self._peers = peers
        self._core: RawNode | None = None
        #: The URLs from which peers fetch this member's checkpoints. Empty while the snapshot actor is not running.
        self._urls: tuple[str, ...] = ()
        self._advice = CatchUpAdvice()
        #: The state that the apply actor reported after it failed to read a checkpoint.
        self._failed_read_state: ApplyState | None = None
        #: The time at which the apply actor should retry the checkpoint that it failed to read.
        self._read_retry_at = 0.0
        #: The state of the running apply actor, if its store is waiting for a replacement of suspect entries.
        self._suspect_state: ApplyState | None = None

    def as_part(self) -> Part:
        return Part(
            handlers(
                on(SnapshotServer, self._on_server),
                on(CatchUpAdvice, self._on_advice),
                on(SnapshotFetched, self._on_fetched),
                on_timed(ApplyState, self._on_apply_state),
            ),
            neighbour_started=self._neighbour_started,
        )

    def core_started(self, core: RawNode) -> None:
        self._core = core
        core.advise_catch_up(self._advice)

    def _neighbour_started(self, neighbour: Address) -> None:
        if neighbour == SNAPSHOT:
            self._urls = ()
            self._on_advice(CatchUpAdvice())
        elif neighbour == APPLY:
            self._read_retry_at = NEVER
            self._suspect_state = None

    def _on_apply_state(self, state: ApplyState, now: float) -> None:
        self._failed_read_state = state if state.had_read_error else None
        self._read_retry_at = now + _READ_RETRY_SECONDS
        self._suspect_state = state if state.applied_index < state.suspect_index else None
        if self._suspect_state is not None:
            structlog.get_logger().warning(
                "waiting for a snapshot that a majority has confirmed", index=state.suspect_index
            )

    def route_comparison(self, message: DigestQuery | DigestResult) -> None:
        """Pass on a message of the leader's comparison, whose result may confirm the leader's snapshot."""
        if isinstance(message, DigestResult):
            self._mailbox.send(SNAPSHOT, message)
            if self._core is not None:
                self._core.record_comparison(message)
        elif self._suspect_state is None:
            self._mailbox.send(APPLY, message)
        else:
            # The apply actor would answer that it is behind, and so delay the very result that it is waiting for.
            reply = HashReply(
                sender=message.to,
                to=message.sender,
                round_id=message.round_id,
                progress=HashProgress.COMPACTED,
            )
            self._mailbox.send(SNAPSHOT, reply)

    def with_source(self, offer: InstallSnapshot) -> InstallSnapshot:
        """Add this member's snapshot URLs to an outgoing offer."""
        return msgspec.structs.replace(offer, source_urls=self._urls)

    def _on_server(self, server: SnapshotServer) -> None:
        self._urls = server.urls

    def _on_advice(self, advice: CatchUpAdvice) -> None:
        self._advice = advice
        if self._core is not None:
            self._core.advise_catch_up(advice)

    def handle_offer(self, core: RawNode, offer: InstallSnapshot) -> None:
        """Handle a snapshot offer. If the snapshot is needed, fetch it before passing the offer to the core."""
        if not core.admits(offer):
            return
        if core.needs_snapshot(offer.snapshot, offer.sender):
            self._mailbox.send(SNAPSHOT, SnapshotFetch(self._peers.with_addresses(offer)))
        else:
            core.step(offer)

    def _on_fetched(self, fetched: SnapshotFetched) -> None:
        """Install a fetched snapshot. If the transfer failed, the leader will offer it again."""
        if self._core is None:
            return
        if fetched.error:
            self._core.snapshot_failed(fetched.offer)
        else:
            self._core.step(fetched.offer)

    def refill(self, core: RawNode, now: float, *, has_source: bool) -> None:
        """Request a new checkpoint if another member needs one.

        Raise `NothingToRestore` if this member needs a checkpoint that no other member will ever be able to send.

        ``has_source`` indicates that another member is serving and can therefore send a checkpoint.
        """
        if index := core.checkpoint_due():
            self._mailbox.send(SNAPSHOT, CheckpointNeeded(index))
        elif core.has_waiting_peer:
            self._mailbox.send(SNAPSHOT, CheckpointNeeded(self._advice.index + 1, is_optional=True))
        if self._suspect_state is not None and core.has_no_snapshot_source:
            structlog.get_logger().warning(
                "replaying a suspect log, because no other voter is left"
            )
            state = msgspec.structs.replace(self._suspect_state, suspect_index=0)
            self._on_apply_state(state, now)
            core.resume_apply(state)
        elif self._failed_read_state is not None:
            if core.wants_snapshot and not has_source and now >= self._read_retry_at:
                core.resume_apply(msgspec.structs.replace(self._failed_read_state, missing_index=0))
        elif core.has_no_snapshot_source:
            raise NothingToRestore(
                "the log requires a checkpoint, but there is no intact checkpoint in "
                f"{self._config.snapshot_dir()}, and no other member can provide one. Restore from a backup; see "
                '"Damaged data" in `zetcd manual troubleshooting`'
            )
