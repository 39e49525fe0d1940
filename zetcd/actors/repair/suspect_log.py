"""Handles a log that may hold a wrong entry with a valid checksum.

1. The store differs from the majority again after a rebuild. The repair ledger then shows that the log is suspect.
2. The member loads a confirmed snapshot instead of replaying its log (`zetcd.core.raft.refill`).
3. Once the new store agrees with the majority, the snapshot actor reports the log as damaged. The wal actor deletes its
   segments after a checkpoint that covers them has been verified (`zetcd.actors.repair.log_repair`).
4. The ledger records that repair, which ends the suspicion. Until then, a crash only repeats a step.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from zetcd.actors.parts import Part, handlers, on
from zetcd.config import Config
from zetcd.messages.damage import DamageFound
from zetcd.messages.damage import Part as DamagedPart
from zetcd.messages.digest import DigestResult
from zetcd.messages.snapshot import LogSize
from zetcd.runtime.files.durable import FileSystem
from zetcd.runtime.files.repair_ledger import read_ledger

_REASON: Final = "replaying the log did not produce the same store as on the majority of members"


class SuspectLog:
    """The part of the snapshot actor that has a suspect log's segments removed."""

    def __init__(
        self, config: Config, files: FileSystem, send_to_wal: Callable[[DamageFound], object]
    ) -> None:
        self._node_id = config.member_id()
        self._send = send_to_wal
        #: The repair that makes a log suspect restarts this actor, so the ledger is read only once.
        self._index = read_ledger(files, config.data_dir).suspect_index()
        #: The log's segments, as the wal actor last reported them.
        self._segments: list[str] = []
        #: The segment that was active when the store first agreed, or an empty string until then.
        self._last_suspect = ""

    def as_part(self) -> Part:
        return Part(handlers(on(LogSize, self._on_log_size)))

    def record_result(self, result: DigestResult) -> None:
        if self._index and self._segments and result.confirms(self._node_id, self._index):
            self._last_suspect = self._last_suspect or self._segments[-1]

    def _on_log_size(self, size: LogSize) -> None:
        self._segments = [name for name, _ in size.segments]
        if self._last_suspect in self._segments:
            # Repeat the report, because a restarted wal actor has forgotten it.
            self._send(DamageFound(DamagedPart.LOG, _REASON, self._last_suspect))
