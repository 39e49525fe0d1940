"""Verifies a member's checkpoints and can restore any of them into another directory."""

from __future__ import annotations

from pathlib import Path

from zetcd.common.keys.encryption import keys_of_environment
from zetcd.common.scalars import Index
from zetcd.core.checkpoint.checkpoint_format import CheckpointInfo, CheckpointName
from zetcd.errors import CorruptCheckpoint
from zetcd.offline.check.log_check import Progress
from zetcd.offline.check.plan import Base
from zetcd.offline.check.report import CheckedPart, CheckResult
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.runtime.files.durable import OSFileSystem


class Checkpoints:
    """The set of checkpoints in a directory, each of which is verified on construction."""

    def __init__(self, directory: Path, cluster_id: int, progress: Progress) -> None:
        """Verify every checkpoint in ``directory``. A missing directory is not an error."""
        self._files = CheckpointFiles(OSFileSystem(), str(directory), cluster_id)
        self._progress = progress
        self._names: dict[Base, CheckpointName] = {}
        #: The verification result for each checkpoint, oldest first.
        self.parts: tuple[CheckedPart, ...] = tuple(map(self._verify, self._files.names()))

    @property
    def bases(self) -> tuple[Base, ...]:
        """The intact checkpoints, oldest first."""
        return tuple(self._names)

    def restore(self, base: Base, directory: Path) -> None:
        """Restore a checkpoint into an empty directory.

        Raises:
            CorruptCheckpoint: the checkpoint has changed since it was verified.
            MissingEncryptionKey: the checkpoint cannot be decrypted with the keys specified in the environment.
        """
        self._files.restore(self._names[base], str(directory), keys_of_environment())

    def _verify(self, name: CheckpointName) -> CheckedPart:
        title = f"checkpoint {name.index}"
        try:
            info = self._read(name)
        except CorruptCheckpoint as error:
            return CheckedPart(title, CheckResult.CORRUPT, error.detail)
        snapshot = info.snapshot
        self._names[Base(snapshot.index, snapshot.term, str(name))] = name
        facts: dict[str, int | str] = {
            "index": snapshot.index,
            "term": snapshot.term,
            "revision": info.description.revision,
            "compact_revision": info.description.compact_revision,
            "bytes": info.trailer.file_bytes,
            "digest": info.digest.hex(),
        }
        if info.description.content is not None:
            facts["content_digest"] = info.description.content.digest.hex()
        summary = f"{info.trailer.file_bytes} bytes, revision {info.description.revision}"
        return CheckedPart(title, CheckResult.OK, f"{summary}, digest verified", facts)

    def _read(self, name: CheckpointName) -> CheckpointInfo:
        info = self._files.info(name)
        done, total = 0, info.trailer.file_bytes
        verification = self._files.verification(name)
        try:
            while chunk := verification.step():
                done += len(chunk)
                self._progress("checkpoint bytes", done, total)
        finally:
            verification.close()
        return info

    def missing(self, mark: Index) -> tuple[CheckedPart, ...]:
        """Report a failure if there is no intact checkpoint at or after ``mark``.

        ``mark`` is the index of the latest checkpoint recorded in the log, or 0 if there is none.
        """
        if not mark or any(base.index >= mark for base in self._names):
            return ()
        summary = (
            f"the log records a checkpoint at index {mark}, but there is no intact checkpoint at or after that "
            "index"
        )
        return (CheckedPart(f"checkpoint {mark} or newer", CheckResult.CORRUPT, summary),)
