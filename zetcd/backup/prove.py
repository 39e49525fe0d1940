"""Runs a trial restore (proof) of the archive's latest state and compares its hash with the cluster's.

The comparison uses HashKV, which covers every live key at a given revision, and also the keys' history if the cluster
version is below 0.4.0. ``zetcd backup prove`` requests the hash from the running cluster, and compacts the restored
store to the cluster's compaction revision. ``zetcd backup run`` computes the hash from a fresh checkpoint on its
member, so it does not require an endpoint or a password.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from itertools import chain
from pathlib import Path
from typing import Final, NamedTuple

from zetcd.backup.listing import list_ranges
from zetcd.backup.member_files import restored_checkpoint
from zetcd.backup.points import RestorePoint, RestoreTarget, find, newest_known
from zetcd.backup.replay import ArchiveReplay, Progress, disk_keys
from zetcd.backup.repository import StoredArchive
from zetcd.backup.restore import replay_to_point
from zetcd.common.scalars import Revision
from zetcd.core.archive.cover import restore_chains
from zetcd.core.archive.segment import Timestamp
from zetcd.core.checkpoint.checkpoint_format import CheckpointName
from zetcd.errors import (
    ArchiveMismatch,
    Compacted,
    CorruptArchive,
    FutureRev,
    MissingEncryptionKey,
    NotArchived,
)
from zetcd.messages.cluster import HashKVResponse
from zetcd.offline.check.replay import hash_of
from zetcd.offline.scratch import scratch_directory
from zetcd.runtime.files.checkpoints import CheckpointFiles
from zetcd.telemetry.metrics import DEFINITIONS

_PAUSE_SECONDS: Final = 1.0

#: The metrics written to the node_exporter file, with their help texts.
METRICS: Final = {
    name: DEFINITIONS[name].help
    for name in (
        "zetcd_backup_proved_time_seconds",
        "zetcd_backup_proved_revision",
        "zetcd_backup_window_start_time_seconds",
        "zetcd_backup_gaps",
    )
}


class Proof(NamedTuple):
    """The result of a trial restore in which the restored store matched the cluster's store."""

    revision: Revision
    hash: int


class LiveCluster(NamedTuple):
    """The running cluster that the restored store is compared with."""

    #: The cluster's revision at the start of the trial restore. The archive must catch up to this revision.
    revision: Revision
    #: A function that returns the cluster's hash at a revision.
    hash_at: Callable[[Revision], HashKVResponse]
    #: How long to wait for the archive to catch up, in seconds.
    timeout: float = 30.0


def prove(
    archive: StoredArchive,
    live: LiveCluster,
    scratch: Path | None,
    progress: Progress,
    pause: Callable[[float], None] = time.sleep,
) -> Proof:
    """Wait for the archive to catch up, then restore its latest state and compare it with the cluster.

    Raises:
        CorruptArchive: the restored store does not match the cluster, or the archive is damaged.
        NotArchived: the archive is behind the cluster.
        ZetcdError: the cluster did not respond or rejected the request.
        OSError: the archive is unreachable, or there is not enough disk space.
    """
    point, revision, theirs = _await_catch_up(archive, live, scratch, progress, pause)
    with _trial_restore(archive, point, scratch, progress) as replay:
        replay.compact_to(theirs.compact_revision)
        return _compare(replay, revision, theirs.hash)


def _await_catch_up(
    archive: StoredArchive,
    live: LiveCluster,
    scratch: Path | None,
    progress: Progress,
    pause: Callable[[float], None],
) -> tuple[RestorePoint, Revision, HashKVResponse]:
    """Wait until the archive reaches ``live.revision``.

    Return the restore point, its revision and the cluster's hash at that revision.
    """
    reason, counted = "", Timestamp(0, 0, 0)
    for left in reversed(range(int(live.timeout / _PAUSE_SECONDS) + 1)):
        end = find(archive, RestoreTarget())
        known = newest_known(archive, end.route)
        if known.revision < live.revision and known.index < end.index:
            # The member did not report a revision for the latest entries, so the only way to find it is to restore
            # them.
            if not counted.index or (not left and counted.index != end.index):
                last = RestorePoint(end.route, end.index)
                with _trial_restore(archive, last, scratch, progress) as replay:
                    counted = Timestamp(0, 0, end.index, replay.state.current_revision)
            known = max(known, counted, key=lambda each: each.index)
        reason = f"the archive ends at revision {known.revision}, but the cluster is at revision {live.revision}"
        reason += f" ({end.note})" if end.note else ""
        try:
            if known.revision >= live.revision:
                return (
                    RestorePoint(end.route, known.index),
                    known.revision,
                    live.hash_at(known.revision),
                )
        except Compacted:
            reason = (
                f"the archive ends at revision {known.revision}, but the cluster has already compacted its "
                "history past that revision"
            )
        except FutureRev:
            reason = f"the archive is at revision {known.revision}, but the cluster has not reached that revision"
        if left:
            pause(_PAUSE_SECONDS)
    raise NotArchived(
        f"{reason}; gave up after waiting {live.timeout:g} s. Make sure that the archiver (zetcd backup run) is "
        "running for this cluster, and check the archiver's log"
    )


def prove_with_checkpoint(
    archive: StoredArchive,
    files: CheckpointFiles,
    name: CheckpointName,
    scratch: Path | None,
    progress: Progress,
) -> Proof:
    """Restore the archive up to one of the member's checkpoints, compare the two, and record the result.

    If the checkpoint is itself a base backup, the restore starts from the previous base backup, so that the segments
    between the two are also verified.

    Raises:
        CorruptArchive, NotArchived, ArchiveMismatch, MissingEncryptionKey, CorruptCheckpoint, OSError: see `prove`.
    """
    keys = disk_keys(archive.keys.disk_key_file)
    with restored_checkpoint(files, name, keys, scratch) as backend:
        theirs = hash_of(backend, 0).hash
    revision = files.info(name).description.revision

    def compared(point: RestorePoint) -> Proof:
        with _trial_restore(archive, point, scratch, progress) as replay:
            return _compare(replay, revision, theirs)

    with proof_recorder(archive) as record:
        routes = restore_chains(archive.recent_contents(name.index - 1))
        leading = (e for e in routes if e.first <= name.index <= e.last)
        if (nearest := next(leading, None)) is None:
            raise NotArchived(f"entry {name.index} cannot be restored: a segment is missing")
        earlier = next((e for e in chain([nearest], leading) if e.first < name.index), nearest)
        if earlier != nearest:
            # The earlier base backup may require a key that has been retired.
            with suppress(ArchiveMismatch, MissingEncryptionKey):
                return record(compared(RestorePoint(earlier, name.index)))
        return record(compared(RestorePoint(nearest, name.index)))


@contextmanager
def proof_recorder(
    archive: StoredArchive, note: Callable[[str], None] | None = None
) -> Iterator[Callable[[Proof], Proof]]:
    """Yield a function that records a successful trial restore in the archive. Failures are recorded automatically.

    Args:
        archive: the archive being checked.
        note: called with a message if writing to the archive fails. If None, the error is raised instead.
    """

    def record(revision: Revision) -> None:
        try:
            archive.put_proof(time.time_ns() // 1_000_000, revision)
        except OSError as error:
            if note is None:
                raise
            note(f"could not record the result of the trial restore in the archive: {error}")

    def passed(proof: Proof) -> Proof:
        record(proof.revision)
        return proof

    try:
        yield passed
    except CorruptArchive, NotArchived:
        record(0)
        raise


@contextmanager
def _trial_restore(
    archive: StoredArchive, point: RestorePoint, scratch: Path | None, progress: Progress
) -> Iterator[ArchiveReplay]:
    with (
        scratch_directory("prove", scratch) as directory,
        closing(replay_to_point(archive, point, directory, progress)) as replay,
    ):
        yield replay


def _compare(replay: ArchiveReplay, revision: Revision, theirs: int) -> Proof:
    state = replay.state
    if state.current_revision != revision:
        raise CorruptArchive(
            f"replaying up to entry {state.consistent_index} produced revision {state.current_revision}, but the "
            f"member was at revision {revision}"
        )
    found = hash_of(replay.backend, revision).hash
    if found != theirs:
        raise CorruptArchive(
            f"the restored store differs from the cluster at revision {revision}: expected hash {theirs}, got "
            f"{found}. If zetcd backup verify passes, the cluster may be running on an old copy of its disk"
        )
    return Proof(revision, found)


def write_metrics(file: Path, archive: StoredArchive, proof: Proof | None, now: float) -> None:
    """Atomically write a trial restore's result to a metrics file for node_exporter. Pass None if the restore failed.

    Raises:
        OSError: the file cannot be written.
    """
    summary = list_ranges(archive).summary
    values = (
        *((0, 0) if proof is None else (int(now), proof.revision)),
        summary.window_start,
        summary.gaps,
    )
    lines = [
        f'# HELP {name} {text}\n# TYPE {name} gauge\n{name}{{cluster="{archive.cluster_id:016x}"}} {value}\n'
        for (name, text), value in zip(METRICS.items(), values, strict=True)
    ]
    partial = file.with_name(f".{file.name}.{os.getpid()}")
    try:
        partial.write_text("".join(lines))
        # node_exporter runs as a different user and must be able to read the file.
        partial.chmod(0o644)
        partial.replace(file)
    finally:
        partial.unlink(missing_ok=True)
