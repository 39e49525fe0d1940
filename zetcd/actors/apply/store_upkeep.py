"""Coordinates store maintenance: compaction, format conversion, encryption, and moving between memory and disk.

Converting, re-encrypting and moving the store all require a new file, which is created by running a defragmentation.
Only one defragmentation can run at a time.
"""

from __future__ import annotations

from zetcd.actors.actor import SNAPSHOT
from zetcd.actors.apply.background_work import BackgroundWork, Store
from zetcd.actors.apply.metrics import ApplyMetrics
from zetcd.actors.apply.pending_responses import PendingResponses
from zetcd.actors.apply.store_conversion import StoreConversion
from zetcd.actors.apply.store_encryption import StoreEncryption
from zetcd.actors.apply.store_moves import memory_samples, moves_of
from zetcd.actors.parts import Part, handlers, on, on_timed_from
from zetcd.actors.run import ActorContext
from zetcd.core.apply import Applier
from zetcd.messages.node import Defragment, MetricSample
from zetcd.messages.snapshot import HistoryHold
from zetcd.runtime.lmdb.defragmentation import DefragmentableStore
from zetcd.runtime.mailbox import Address


class StoreMaintenance:
    """Runs a store's background maintenance tasks."""

    def __init__(
        self,
        setting: ActorContext,
        backend: Store,
        applier: Applier,
        *,
        responses: PendingResponses,
        metrics: ApplyMetrics,
        encryption: StoreEncryption | None,
    ) -> None:
        self._clock = setting.clock
        self._backend = backend
        self._applier = applier
        self._responses = responses
        self._encryption = encryption
        self._conversion = (
            StoreConversion(backend) if isinstance(backend, DefragmentableStore) else None
        )
        self.background = BackgroundWork(
            setting.config,
            setting.clock,
            backend,
            applier,
            metrics,
            on_compacted=responses.compacted,
            on_defragmented=self._on_defragmented,
        )
        self.moves = moves_of(backend, self.background, responses)

    def as_part(self) -> Part:
        return Part(
            handlers(
                on_timed_from(Defragment, self._defragment), on(HistoryHold, self._hold_history)
            ),
            neighbour_started=self._neighbour_started,
            advance=self._advance,
            wake_at=self._wake_at,
            metrics=self._samples,
            facts=self._facts,
        )

    def _hold_history(self, hold: HistoryHold) -> None:
        self._applier.hold_history(hold.revision)

    def _neighbour_started(self, neighbour: Address) -> None:
        if neighbour == SNAPSHOT:
            self._applier.hold_history(None)

    def _advance(self, now: float) -> None:
        if self._conversion is not None:
            self._convert(self._conversion, now)
        self.background.advance(now)
        if self.moves is not None:
            self.moves.advance(now)
        if self._encryption is not None:
            self._encrypt(self._encryption, now)

    def _wake_at(self) -> float:
        due = self.background.wake_at()
        if self.moves is not None:
            due = min(due, self.moves.wake_at())
        if self._encryption is not None:
            due = min(due, self._encryption.wake_at())
        return due if self._conversion is None else min(due, self._conversion.wake_at())

    def _defragment(self, sender: Address, message: Defragment, now: float) -> None:
        """Start a defragmentation unless one is already running, and notify the sender when it finishes."""
        self._responses.defragment_waits.append((sender, message.request_id))
        self.background.copy_pace.stop_pausing_at(self._clock.now() + message.throttle_seconds)
        if not self._backend.is_defragmenting:
            self.background.begin_defragmentation()

    def _encrypt(self, encryption: StoreEncryption, now: float) -> None:
        """Run the next re-encryption step if one is due."""
        if now >= encryption.wake_at():
            encryption.advance()
        if encryption.needs_new_file and not self._backend.is_defragmenting:
            encryption.defragmentation_began()
            self.background.begin_defragmentation()

    def _convert(self, conversion: StoreConversion, now: float) -> None:
        """Start converting the store to match the cluster's version if a conversion is due."""
        conversion.set_version(self._applier.version.current)
        if now >= conversion.wake_at():
            conversion.begin(self.background.begin_defragmentation)

    def _on_defragmented(self, failure: str) -> None:
        self._responses.defragmented(failure)
        if self.moves is not None:
            self.moves.defragmentation_ended(failure, self._clock.now())
        if self._conversion is not None:
            self._conversion.defragmentation_ended(failure, self._clock.now())
        if self._encryption is not None:
            self._encryption.defragmentation_ended(failure)

    def _samples(self) -> tuple[MetricSample, ...]:
        samples = memory_samples(self.moves)
        return samples if self._encryption is None else (*samples, self._encryption.sample())

    def _facts(self) -> list[tuple[str, str]]:
        return [] if self._conversion is None else [self._conversion.fact()]
