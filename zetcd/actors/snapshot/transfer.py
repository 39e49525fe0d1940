"""Sends checkpoints to peers that have fallen behind, and fetches checkpoints from the leader.

This module is part of the snapshot actor. Files are read, written and verified in chunks to keep each step short. The
raft actor is notified once a fetched checkpoint has been verified, synced and renamed, or if the transfer fails. Only a
few retries are made, because the leader offers the snapshot again after a failure.

The sender verifies the checkpoint file during each transfer, and again if a receiver starts over. A damaged checkpoint
is reported and replaced.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple
from urllib.parse import urlsplit

import structlog

from zetcd.config import Config
from zetcd.config.urls import is_secure, peer_endpoint
from zetcd.core.checkpoint.checkpoint_format import CheckpointInfo, CheckpointName, name_of
from zetcd.core.checkpoint.receiving import Receiver, ReceivingOptions
from zetcd.core.checkpoint.sending import DueRequest, Sender, SendingOptions
from zetcd.errors import CorruptCheckpoint
from zetcd.messages.base import Message
from zetcd.messages.raft import InstallSnapshot
from zetcd.messages.snapshot import (
    SnapshotChunk,
    SnapshotFetched,
    SnapshotRefused,
    SnapshotRequest,
    SnapshotServer,
)
from zetcd.runtime.clock import Clock
from zetcd.runtime.files.checkpoints import CheckpointFiles, Verification
from zetcd.runtime.files.copy_marks import mark_copy
from zetcd.runtime.files.durable import File, ReadFailed
from zetcd.runtime.files.incoming_checkpoint import IncomingCheckpoint
from zetcd.runtime.peers.routes import Channel, inbound_path
from zetcd.runtime.peers.snapshot_lanes import is_member_url
from zetcd.runtime.peers.snapshot_socket import SnapshotFetcher, SnapshotListener
from zetcd.runtime.peers.times import PeerTimeouts
from zetcd.telemetry.progress import ProgressLog

#: The minimum number of chunks sent per second, however low the rate limit is. The receiver treats a long gap between
#: chunks as a failure.
_CHUNKS_PER_SECOND_MIN: Final = 4
#: The number of bytes that a frame needs in addition to the chunk it carries.
_FRAME_OVERHEAD_BYTES: Final = 1024
#: The maximum number of queued requests per receiver. It is larger than the receiver's request window.
_REQUESTS_MAX: Final = 64
#: The maximum number of frames handled per event loop iteration.
_FRAMES_PER_ITERATION_MAX: Final = 64
#: The maximum number of times to reconnect if no chunks are arriving.
_RETRIES_MAX: Final = 2


def sending_options(config: Config) -> SendingOptions:
    """Return the limits for sending snapshots."""
    snapshot = config.snapshot
    rate = snapshot.send_bytes_per_second
    return SendingOptions(
        bytes_per_second=rate,
        chunk_bytes=min(snapshot.chunk_bytes, max(1, rate // _CHUNKS_PER_SECOND_MIN)),
        receivers_max=snapshot.receivers_max,
        requests_max=_REQUESTS_MAX,
        # A receiver is silent while it waits for its disk.
        idle_seconds=PeerTimeouts.of(config).backlog,
    )


def receiving_options(config: Config) -> ReceivingOptions:
    """Return the options for receiving snapshots, including this member's identity and the transfer limits."""
    return ReceivingOptions(
        cluster_id=config.cluster_id(),
        node_id=config.member_id(),
        # Each chunk must fit in a single peer frame.
        chunk_bytes=min(
            config.snapshot.chunk_bytes, config.raft.peer_frame_bytes_max - _FRAME_OVERHEAD_BYTES
        ),
        requests_inflight_max=config.snapshot.requests_inflight_max,
        retry_seconds=PeerTimeouts.of(config).response,
        retries_max=_RETRIES_MAX,
    )


def listen_url(config: Config) -> str:
    """Return the listen URL for serving snapshots to peers that do not fetch them through the peer port.

    When TLS is enabled, all peers fetch snapshots through the peer port.
    """
    if _secure_url(config):
        return f"ipc://{inbound_path(config.pipe_dir(), Channel.SNAPSHOT)}"
    host = peer_endpoint(config.listen_peer_urls[0]).rpartition(":")[0]
    return f"{host}:{config.snapshot.port}"


def _secure_url(config: Config) -> str:
    """Return the advertised peer URL that uses TLS, or an empty string if there is none."""
    if not any(map(is_secure, config.listen_peer_urls)):
        return ""
    return next(filter(is_secure, config.initial_advertise_peer_urls), "")


def advertised_urls(config: Config, bound: tuple[str, ...]) -> tuple[str, ...]:
    """Return the snapshot URLs to advertise, which combine the advertised peer host with the bound port."""
    secure = _secure_url(config)
    if secure:
        return (secure,)
    host = urlsplit(config.initial_advertise_peer_urls[0]).hostname or ""
    shown = f"[{host}]" if ":" in host else host
    return tuple(
        url if is_member_url(url) else f"tcp://{shown}:{urlsplit(url).port}" for url in bound
    )


def _source_of(offer: InstallSnapshot) -> str:
    """Return the URL to fetch an offered snapshot from, preferring the sender's snapshot port to its peer port."""
    return next(filter(is_member_url, offer.source_urls), offer.source_urls[0])


class _LocalCopy(NamedTuple):
    """An existing local copy of a checkpoint that has been offered to this member."""

    offer: InstallSnapshot
    verification: Verification


class SnapshotTransfer:
    """Sends and fetches snapshots, with one incoming transfer at a time and any number of outgoing ones."""

    def __init__(  # noqa: PLR0913 - what it works with, and whom it informs
        self,
        config: Config,
        files: CheckpointFiles,
        *,
        clock: Clock,
        listener: SnapshotListener,
        fetcher: SnapshotFetcher,
        send_to_raft: Callable[[Message], bool],
        on_damaged: Callable[[CheckpointName, CorruptCheckpoint], None],
    ) -> None:
        self._config = config
        self._files = files
        self._listener = listener
        self._fetcher = fetcher
        self._send_to_raft = send_to_raft
        self._on_damaged = on_damaged
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()
        self._sender = Sender(sending_options(config), clock.now())
        #: The open checkpoint for each receiver. The file stays readable even if it is pruned.
        self._open: dict[bytes, tuple[CheckpointInfo, File]] = {}
        #: Verifications in progress for the checkpoints being sent.
        self._checking: dict[CheckpointName, Verification] = {}
        self._receiver: Receiver | None = None
        self._incoming: IncomingCheckpoint | None = None
        #: The local copy of the offered checkpoint, while it is being verified.
        self._local_copy: _LocalCopy | None = None
        #: The expected digest of the received file; empty until verification starts.
        self._verifying = b""
        self._started_at = 0.0
        self._progress = ProgressLog(clock.now)
        self._sent_bytes = 0
        self._fetched_bytes = 0
        self._fetched_count = 0
        self.failed_count = 0

    def raft_started(self) -> None:
        """Send this member's snapshot URLs to a restarted raft actor."""
        self._send_to_raft(SnapshotServer(advertised_urls(self._config, self._listener.urls)))

    # --- fetching ----------------------------------------------------------------------------------

    def fetch(self, offer: InstallSnapshot, now: float) -> None:
        """Fetch an offered snapshot, unless there is an intact local copy or a transfer is already in progress."""
        if self._is_superseded_by(offer):
            self._end_local_check()
            self._stop_fetch()
        if self._receiver is not None:
            # Let the current transfer continue. It will finish sooner than a new one would, regardless of which
            # snapshot its sender is offering now.
            self._receiver.offer = self._newer_offer(self._receiver.offer, offer)
        elif self._local_copy is not None:
            self._local_copy = self._local_copy._replace(
                offer=self._newer_offer(self._local_copy.offer, offer)
            )
        elif name_of(offer.snapshot) in self._files.names():
            self._begin_local_check(offer, now)
        else:
            self._begin_fetch(offer, now)

    def _is_superseded_by(self, offer: InstallSnapshot) -> bool:
        """Return whether ``offer`` comes from a later leader, and the current work cannot satisfy it.

        The raft core ignores the offer of an earlier term, and the former leader may never send the rest of its file.
        """
        work = self._receiver or self._local_copy
        if work is None or offer.term <= work.offer.term:
            return False
        needs_sender = self._receiver is not None and not self._verifying
        return offer.snapshot != work.offer.snapshot or (
            needs_sender and offer.sender != work.offer.sender
        )

    def _begin_fetch(self, offer: InstallSnapshot, now: float) -> None:
        if not offer.source_urls:
            return
        source = _source_of(offer)
        name = name_of(offer.snapshot)
        try:
            self._incoming = IncomingCheckpoint(self._files, name)
        except OSError as error:
            self._send_to_raft(SnapshotFetched(offer, str(error)))
            return
        held = self._incoming.held
        self._receiver = Receiver(receiving_options(self._config), offer, held, now)
        self._started_at = now
        self._log.info(
            "fetching a snapshot",
            index=name.index,
            source=source,
            held_bytes=held.length,
        )

    def _begin_local_check(self, offer: InstallSnapshot, now: float) -> None:
        """Start verifying the local copy of an offered snapshot, before the log is reset to that snapshot."""
        name = name_of(offer.snapshot)
        try:
            self._local_copy = _LocalCopy(offer, self._files.verification(name))
        except (CorruptCheckpoint, FileNotFoundError, ReadFailed) as error:
            self._fall_back_to_fetch(offer, error, now)

    def _advance_local_check(self, present: _LocalCopy, now: float) -> None:
        try:
            if present.verification.step():
                return
        except (CorruptCheckpoint, ReadFailed) as error:
            self._end_local_check()
            self._fall_back_to_fetch(present.offer, error, now)
            return
        self._end_local_check()
        self._send_to_raft(SnapshotFetched(present.offer))

    def _end_local_check(self) -> None:
        if self._local_copy is not None:
            self._local_copy.verification.close()
            self._local_copy = None

    def _fall_back_to_fetch(self, offer: InstallSnapshot, error: Exception, now: float) -> None:
        """Remove the damaged local copy, and fetch the snapshot instead."""
        name = name_of(offer.snapshot)
        if isinstance(error, CorruptCheckpoint):
            self._log.error("a checkpoint is damaged", checkpoint=str(name), error=str(error))
            self._files.remove(name)
        self._begin_fetch(offer, now)

    @staticmethod
    def _newer_offer(current: InstallSnapshot, offer: InstallSnapshot) -> InstallSnapshot:
        """Choose which offer to respond to. The same snapshot can be offered again in a later term."""
        return (
            offer if offer.snapshot == current.snapshot and offer.term >= current.term else current
        )

    def _advance_fetch(self, receiver: Receiver, incoming: IncomingCheckpoint, now: float) -> None:
        for response in self._fetcher.receive(_FRAMES_PER_ITERATION_MAX):
            receiver.step(response, now)
        ready = receiver.ready(now)
        if ready.is_restarting:
            incoming.restart()
        if ready.is_connecting:
            self._fetcher.connect(_source_of(receiver.offer))
        # Ask for more before waiting for the disk, or a slow disk would look like a sender that does not respond.
        for request in ready.requests:
            self._fetcher.send(request)
        for received in ready.received:
            self._files.require_space(receiver.length_total - received.offset)
            incoming.append(received)
            self._fetched_bytes += len(received.body)
            self._progress.record(
                "receiving a snapshot", incoming.held.length, receiver.length_total
            )
        if ready.complete:
            self._verifying = ready.complete
        if ready.error:
            self._end_fetch(receiver, ready.error)
        elif self._verifying:
            self._verify(receiver, incoming, now)

    def _verify(self, receiver: Receiver, incoming: IncomingCheckpoint, now: float) -> None:
        try:
            if not incoming.verify(self._verifying):
                return
        except CorruptCheckpoint as error:
            self._log.error("received a damaged snapshot", error=str(error))
            self._verifying = b""
            receiver.on_digest_mismatch(now)
            return
        mark_copy(self._files, incoming.name.index)
        incoming.finish()
        self._fetched_count += 1
        self._log.info(
            "snapshot fetched",
            index=incoming.name.index,
            bytes=receiver.length_total,
            seconds=round(now - self._started_at, 3),
        )
        self._end_fetch(receiver, "")

    def _end_fetch(self, receiver: Receiver, error: str) -> None:
        if error:
            self.failed_count += 1
            self._log.warning(
                "failed to fetch a snapshot", index=receiver.offer.snapshot.index, error=error
            )
        self._send_to_raft(SnapshotFetched(receiver.offer, error))
        self._stop_fetch()

    def _stop_fetch(self) -> None:
        self._progress.end()
        self._fetcher.close()
        if self._incoming is not None:
            self._incoming.close()
        self._receiver = self._incoming = None
        self._verifying = b""

    # --- sending -----------------------------------------------------------------------------------

    def _advance_send(self, now: float) -> None:
        for receiver, request in self._listener.receive(_FRAMES_PER_ITERATION_MAX):
            self._sender.step(receiver, request, now)
        for due in self._sender.ready(now):
            self._respond(due)
        for receiver in self._sender.take_idle(now):
            self._close_file(receiver)
        for name, verification in list(self._checking.items()):
            self._check(name, verification)

    def _check(self, name: CheckpointName, verification: Verification) -> None:
        """Verify the next slice of a checkpoint that is being sent to a peer."""
        try:
            if verification.step():
                return
        except (CorruptCheckpoint, ReadFailed) as error:
            if isinstance(error, CorruptCheckpoint):
                self._on_damaged(name, error)
            for receiver in [each for each, sent in self._open.items() if sent[0].name == name]:
                self._refuse(receiver, name, error)
        self._checking.pop(name).close()

    def _refuse(self, receiver: bytes, name: CheckpointName, error: Exception) -> None:
        self._close_file(receiver)
        self._log.warning("refused to send a snapshot", index=name.index, reason=str(error))
        self._listener.send(receiver, SnapshotRefused(name.index, name.term, str(error)))

    def _respond(self, due: DueRequest) -> None:
        request = due.request
        try:
            info, file = self._file_for(due.receiver, request)
            body = file.pread(due.length_max, request.offset)
        except (CorruptCheckpoint, FileNotFoundError, PermissionError, ReadFailed) as error:
            name = CheckpointName(request.index, request.term)
            if isinstance(error, CorruptCheckpoint):
                self._on_damaged(name, error)
            self._refuse(due.receiver, name, error)
            return
        chunk = SnapshotChunk(
            index=request.index,
            term=request.term,
            offset=request.offset,
            length_total=info.trailer.file_bytes,
            digest=info.digest,
            body=body,
        )
        if is_sent := self._listener.send(due.receiver, chunk):
            self._sent_bytes += len(body)
        if not is_sent or request.offset + len(body) >= chunk.length_total:
            self._sender.forget(due.receiver)
            self._close_file(due.receiver)

    def _file_for(self, receiver: bytes, request: SnapshotRequest) -> tuple[CheckpointInfo, File]:
        """Return the checkpoint file that a receiver has requested, opening it if necessary.

        Raises:
            PermissionError: the receiver belongs to another cluster.
            FileNotFoundError: the checkpoint does not exist or has been deleted.
            CorruptCheckpoint: the checkpoint is damaged.
        """
        if request.cluster_id != self._files.cluster_id:
            raise PermissionError(f"this member belongs to cluster {self._files.cluster_id:x}")
        name = CheckpointName(request.index, request.term)
        known = self._open.get(receiver)
        if known is not None and known[0].name == name and request.offset:
            return known
        self._close_file(receiver)
        info = self._files.info(name)
        if name not in self._checking:
            self._checking[name] = self._files.verification(name)
        self._open[receiver] = info, self._files.open_for_reading(name)
        self._log.info(
            "sending a snapshot",
            to=f"{request.node_id:016x}",
            index=request.index,
            bytes=info.trailer.file_bytes,
            from_byte=request.offset,
        )
        return self._open[receiver]

    def _close_file(self, receiver: bytes) -> None:
        known = self._open.pop(receiver, None)
        if known is not None:
            known[1].close()

    # --- event loop --------------------------------------------------------------------------------

    def advance(self, now: float) -> None:
        """Advance the incoming and outgoing transfers."""
        self._advance_send(now)
        if self._local_copy is not None:
            self._advance_local_check(self._local_copy, now)
        if self._receiver is not None and self._incoming is not None:
            try:
                self._advance_fetch(self._receiver, self._incoming, now)
            except OSError as error:
                # The disk may be full. Discard the received data; the leader will offer the snapshot again.
                self._incoming.restart()
                self._end_fetch(self._receiver, str(error))
        else:
            # Discard late responses from a transfer that has ended.
            self._fetcher.receive(_FRAMES_PER_ITERATION_MAX)

    def wake_at(self) -> float:
        if self._verifying or self._checking or self._local_copy is not None:
            return 0.0
        fetch_at = float("inf") if self._receiver is None else self._receiver.wake_at()
        return min(self._sender.wake_at(), fetch_at)

    def facts(self) -> tuple[tuple[str, str], ...]:
        """Return the sorted transfer statistics for `zetcd status`."""
        return (
            *self._progress.facts(),
            ("snapshots_failed", str(self.failed_count)),
            ("snapshots_fetched", str(self._fetched_count)),
            ("snapshots_fetched_bytes", str(self._fetched_bytes)),
            ("snapshots_receivers", str(self._sender.receivers_count)),
            ("snapshots_sent_bytes", str(self._sent_bytes)),
        )

    def close(self) -> None:
        """Abort all transfers, but keep the data received so far for the next attempt."""
        self._end_local_check()
        self._stop_fetch()
        for receiver in list(self._open):
            self._close_file(receiver)
        while self._checking:
            self._checking.popitem()[1].close()
        self._listener.close()
