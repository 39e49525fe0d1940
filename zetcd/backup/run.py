"""Responsible for ``zetcd backup run``: looks once a second, goes on after failures, ends when it is told to."""

from __future__ import annotations

import os
import select
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Final

import structlog

from zetcd.archive.committed import Said
from zetcd.archive.sightings import Applied
from zetcd.archive.times import parse_time
from zetcd.backup.archiver import Archiver, Seen
from zetcd.backup.repository import Keys, StoredArchive
from zetcd.backup.stores.object_store import ObjectStore
from zetcd.config import Config
from zetcd.errors import CorruptArchive, DataDirMismatch, NothingToRestore
from zetcd.offline.check.member_lock import MemberPaths
from zetcd.runtime.processes.stop_signals import stop_signals
from zetcd.supervision.identity import log_identity
from zetcd.supervision.node_status import NodeStatus
from zetcd.supervision.status_query import ask

#: Between two looks at the log: as exactly a time can be restored.
LOOK_SECONDS: Final = 1.0
#: Part of ``--every`` that is needed to notice a change and to upload it.
_RESERVE_SECONDS: Final = 3.0
#: Between two listings of the whole archive. A large archive is listed less often.
_REVIEW_SECONDS: Final = 60.0
_REVIEW_SECONDS_PER_PIECE: Final = 0.05
#: Clocks of members may differ by this much without a warning.
_CLOCK_SECONDS_MAX: Final = 60.0
#: Longest pause after failures, which doubles from one to the next.
_PAUSE_SECONDS_MAX: Final = 60.0
#: At the end, entries that were written a moment ago have so much time to be committed.
_LAST_SECONDS: Final = 2.0
_LAST_PAUSE_SECONDS: Final = 0.1
#: It needs a hundredth of what a member needs for a put, so it gets on all the same.
_NICE: Final = 5


class NoLogYet(DataDirMismatch):
    """The member has not been started for the first time."""


def seen_of(status: NodeStatus | None) -> Seen:
    """Return what a node's status says of its log; None: it does not answer."""
    if status is None:
        return Seen()
    facts = [
        status.fact(actor, key)
        for actor, key in (("raft", "term"), ("raft", "committed"), ("apply", "applied"), ("apply", "revision"))
    ]  # fmt: skip
    term, committed, applied, revision = (int(each) if each.isdecimal() else None for each in facts)
    return Seen(
        None if term is None or committed is None else Said(term, committed),
        None if applied is None or revision is None else Applied(applied, revision),
    )


def opened_archiver(
    config: Config,
    store: ObjectStore,
    seconds_max: float,
    keys: Keys | None = None,
    *,
    waits_for_bases: bool = True,
) -> Archiver:
    """Begin to follow the log of a member.

    Raises:
        NoLogYet: it has none.
        DataDirMismatch, ArchiveMismatch, NothingToRestore, OSError: see `Archiver`.
    """
    identity = log_identity(Path(config.wal_dir))
    if identity is None:
        raise NoLogYet(
            f"there is no log of a member in {config.wal_dir}; it comes with its first start"
        )
    return Archiver(
        MemberPaths.of_config(config),
        StoredArchive(store, identity.cluster_id, keys),
        lambda: seen_of(ask(config).status),
        seconds_max=seconds_max,
        waits_for_bases=waits_for_bases,
    )


def archive_once(config: Config, store: ObjectStore, keys: Keys | None = None) -> Archiver:
    """Write everything that is committed now; return the archiver, which is closed.

    Raises:
        ZetcdError, OSError: see `opened_archiver`.
    """
    archiver = opened_archiver(config, store, _LAST_SECONDS, keys)
    try:
        _finish(archiver)
        while archiver.join():
            pass
        archiver.review()
    finally:
        archiver.close()
    return archiver


def _finish(archiver: Archiver) -> None:
    """Write everything that is committed now; what the member says of it is up to a second old."""
    until = time.monotonic() + _LAST_SECONDS
    archiver.step(time.monotonic())
    while not archiver.is_settled and time.monotonic() < until:
        time.sleep(_LAST_PAUSE_SECONDS)
        archiver.step(time.monotonic())
    archiver.step(time.monotonic(), is_last=True)


def waiting_seconds(seconds_max: float) -> float:
    """Return how long a change may wait after it was seen, to be in the archive ``seconds_max`` after its commit."""
    return max(LOOK_SECONDS, seconds_max - _RESERVE_SECONDS)


def follow(
    config: Config, store: ObjectStore, seconds_max: float, keys: Keys | None = None
) -> None:
    """Archive until SIGTERM or SIGINT arrives, then write what is committed and return.

    Raises:
        DataDirMismatch, ArchiveMismatch, WalCorruption: a person must look.
        OSError: the last changes could not be written.
    """
    # On busy cores the member runs first.
    os.nice(_NICE)
    with suppress(OSError):
        store.remove_leftovers()
    with stop_signals() as signals:
        seconds = waiting_seconds(seconds_max)
        following = Following(
            lambda: opened_archiver(config, store, seconds, keys, waits_for_bases=False)
        )
        try:
            while True:
                pause = following.turn(is_last=False)
                if select.select([signals], [], [], pause)[0]:
                    following.turn(is_last=True)
                    return
        finally:
            following.close()


class Following:
    """An archiver, made as soon as that is possible."""

    def __init__(self, begin: Callable[[], Archiver]) -> None:
        """Make the archiver with ``begin``."""
        self._begin = begin
        self._archiver: Archiver | None = None
        self._pause = LOOK_SECONDS
        self._told = ""
        self._review_at = 0.0
        self._log: structlog.stdlib.BoundLogger = structlog.get_logger()

    def turn(self, *, is_last: bool) -> float:
        """Do a step; return how long to wait for the next one."""
        try:
            if self._archiver is None:
                self._archiver = self._begin()
            if is_last:
                _finish(self._archiver)
            else:
                self._archiver.step(time.monotonic())
        except (NoLogYet, NothingToRestore, OSError) as error:
            if is_last and isinstance(error, OSError):
                raise OSError(f"the last changes are not archived: {error}") from error
            self._pause = min(2 * self._pause, _PAUSE_SECONDS_MAX)
            if str(error) != self._told:
                self._log.warning("cannot archive; will try again", error=str(error))
                self._told = str(error)
            return self._pause
        if self._told:
            self._log.info("archiving again", entry=self._archiver.index)
        self._pause, self._told = LOOK_SECONDS, ""
        if not is_last and self._archiver.index and time.monotonic() >= self._review_at:
            self._review(self._archiver)
        return self._pause

    def _review(self, archiver: Archiver) -> None:
        self._review_at = time.monotonic() + _REVIEW_SECONDS
        try:
            found = archiver.review()
        except (CorruptArchive, NothingToRestore, OSError) as error:
            self._log.warning("cannot check the archive; will try again", error=str(error))
            return
        self._review_at += found.pieces * _REVIEW_SECONDS_PER_PIECE
        last = found.restorable[-1].last_time if found.restorable else ""
        if last and parse_time(last, "") / 1000 > time.time() + _CLOCK_SECONDS_MAX:
            self._log.warning("the archive's time is ahead of this clock", archive_time=last)

    def close(self) -> None:
        """Close the archiver, if there is one."""
        if self._archiver is not None:
            self._archiver.close()
