"""Damages a stopped member's log files as a crash or a bad disk would (fault table rows 13 to 15).

The cluster runs a workload and is then stopped. A copy of one member's real log is repeatedly damaged and recovered,
and the recovered entries are compared with the original ones each time.
"""

from __future__ import annotations

import random
import re
import shutil
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import lmdb

from tests.rig.damage import flip_bit
from tests.rig.node import Node
from tests.robustness.checkers.hygiene import SECRET
from tests.robustness.checkers.replay import check_replay
from tests.robustness.faults.fault import Fault, Stage
from zetcd.config import Config
from zetcd.core.mvcc.hash import HashKV
from zetcd.core.wal.segment import SECTOR_BYTES, SEGMENT_HEADER_BYTES
from zetcd.errors import WalCorruption
from zetcd.messages.raft import LogEntry
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.log_scan import BatchFound, LogScan, SegmentBegin, SegmentEnd
from zetcd.runtime.files.log_storage import LogOptions, open_log
from zetcd.runtime.lmdb.backend import LmdbBackend

_TAIL_BYTES: Final = 64 * 1024
#: The number of positions to try for each type of damage. The log's own tests cover every byte and bit.
_CUTS: Final = 120
_SUBSET_SECTORS_MAX: Final = 8
_SUBSETS: Final = 256
_FLIPS: Final = 100
_STORE_FLIPS: Final = 12


@dataclass(frozen=True, slots=True)
class _Batch:
    """The position of a batch in the last segment, and the last log index as of that batch."""

    offset: int
    end: int
    last_index: int


class _LogCopy:
    """A copy of a log whose last segment can be repeatedly damaged, recovered and restored."""

    def __init__(self, config: Config, directory: Path) -> None:
        shutil.copytree(config.wal_dir, directory)
        self._directory = directory
        self._options = LogOptions(config.cluster_id(), config.member_id())
        self.batches: list[_Batch] = []
        name = ""
        for event in LogScan(OSFileSystem(), str(directory)).events():
            if isinstance(event, SegmentBegin):
                self.batches.clear()
                name = event.header.name
            elif isinstance(event, BatchFound):
                header = event.batch.header
                end = header.offset + header.length
                self.batches.append(_Batch(header.offset, end, header.last_index))
            elif isinstance(event, SegmentEnd):
                assert event.header.name == name
        self._path = directory / name
        self.content = self._path.read_bytes()
        self._entries = self.recover()

    @property
    def end(self) -> int:
        """The end offset of the last batch."""
        return self.batches[-1].end

    def recover(self) -> tuple[LogEntry, ...]:
        """Recover the log as a member would, and return all of its entries.

        Raises:
            WalCorruption: recovery rejected the log as corrupt.
        """
        log = open_log(OSFileSystem(), str(self._directory), self._options)
        try:
            return log.read(log.first_index, log.last_index + 1, 1 << 40)
        finally:
            log.close()

    def damage(self, content: bytes) -> None:
        """Replace the contents of the last segment."""
        self._path.write_bytes(content)

    def entries_up_to(self, index: int) -> tuple[LogEntry, ...]:
        return tuple(entry for entry in self._entries if entry.index <= index)

    def last_index_before(self, offset: int) -> int:
        """Return the last log index that remains if the segment is truncated at ``offset``."""
        return max((each.last_index for each in self.batches if each.end <= offset), default=0)


class _LogFault(Fault):
    """Base class for faults that damage log files."""

    #: A segment of this size is quick to read, yet large enough for all of a round's writes.
    extra = "[wal]\nsegment-bytes = 4194304\n"

    def after_stop(self, stage: Stage) -> None:
        node = stage.rng.choice(stage.cluster.nodes)
        # Use an in-memory file system, because each of the hundreds of recoveries performs a sync.
        memory = Path("/dev/shm")
        with tempfile.TemporaryDirectory(dir=memory if memory.is_dir() else None) as directory:
            copy = _LogCopy(node.config, Path(directory) / "log")
            found = list(self.damage(copy, stage))
        stage.complaints += found[:5]
        stage.expect(not found, f"{len(found)} of {stage.strikes} were recovered wrongly")
        stage.note(f"{stage.strikes} damaged logs of {len(copy.batches)} batches")

    def damage(self, copy: _LogCopy, stage: Stage) -> Iterator[str]:
        """Damage the log in many different ways, and yield a violation for each incorrect recovery."""
        raise NotImplementedError


class TornTail(_LogFault):
    """Truncates the log near its end. Recovery must return exactly the data before the truncation point."""

    row = 13
    name = "torn log: cut anywhere in the last 64 KiB"

    def damage(self, copy: _LogCopy, stage: Stage) -> Iterator[str]:
        # The first batch cannot be torn, because it is synced before the segment gets its final name.
        low = max(copy.batches[0].end, copy.end - _TAIL_BYTES)
        cuts = sorted(stage.rng.sample(range(low, copy.end), min(_CUTS, copy.end - low)))
        last = copy.batches[-1]
        cuts += [last.offset, last.offset + 1, last.offset + 63, last.offset + 64, copy.end - 1]
        for cut in cuts:
            copy.damage(copy.content[:cut])
            stage.strikes += 1
            yield from _compare(copy, f"cut at {cut}", copy.last_index_before(cut))


class LostSectors(_LogFault):
    """Drops arbitrary sectors from the last batches, as if they had been written but not yet synced."""

    row = 14
    name = "torn log: any subset of the last batch's sectors"

    def damage(self, copy: _LogCopy, stage: Stage) -> Iterator[str]:
        for batch in copy.batches[-1:-21:-1]:
            if batch is copy.batches[0]:
                return
            yield from self._subsets(copy, batch, stage)

    def _subsets(self, copy: _LogCopy, batch: _Batch, stage: Stage) -> Iterator[str]:
        """Test recovery from logs that end with ``batch``, with various subsets of its sectors missing."""
        first, last = batch.offset // SECTOR_BYTES, (batch.end - 1) // SECTOR_BYTES
        sectors = list(range(first, last + 1))
        shorter = copy.content[: batch.end].ljust(len(copy.content), b"\0")
        count = min(_SUBSETS, 1 << min(len(sectors), _SUBSET_SECTORS_MAX))
        for number in range(count):
            lost = _lost_sectors(sectors, number, stage.rng)
            content = bytearray(shorter)
            for sector in lost:
                begin = max(sector * SECTOR_BYTES, batch.offset)
                end = min((sector + 1) * SECTOR_BYTES, batch.end)
                content[begin:end] = bytes(end - begin)
            copy.damage(bytes(content))
            stage.strikes += 1
            kept = batch.last_index if not lost else copy.last_index_before(batch.offset)
            yield from _compare(copy, f"without sectors {lost} of {batch}", kept)


def _lost_sectors(sectors: list[int], number: int, rng: random.Random) -> list[int]:
    """Return the sectors selected by the bits of ``number``, or a random subset if there are too many sectors."""
    if len(sectors) <= _SUBSET_SECTORS_MAX:
        return [each for bit, each in enumerate(sectors) if number >> bit & 1]
    return [each for each in sectors if rng.random() < 0.5] if number else []


def _compare(copy: _LogCopy, what: str, last_index: int) -> Iterator[str]:
    """Recover the log, and yield a violation unless it contains exactly the entries up to ``last_index``."""
    try:
        found = copy.recover()
    except WalCorruption as error:
        yield f"{what}: refused: {error.detail}"
        return
    expected = copy.entries_up_to(last_index)
    if found != expected:
        yield f"{what}: {len(found)} entries are recovered, {len(expected)} expected"


class FlippedBits(_LogFault):
    """Flips a bit in the log. The damage must be detected, and no committed entry may be truncated."""

    row = 15
    name = "log: flipped bits"
    expected_log = ("WalCorruption", "CORRUPTION", "damage found", "Traceback (most")

    def damage(self, copy: _LogCopy, stage: Stage) -> Iterator[str]:
        low, high = SEGMENT_HEADER_BYTES, copy.end
        for _ in range(_FLIPS):
            position, bit = stage.rng.randrange(low, high), stage.rng.randrange(8)
            copy.damage(_flipped(copy.content, position, bit))
            stage.strikes += 1
            try:
                found = copy.recover()
            except WalCorruption:
                continue
            if found != copy.entries_up_to(copy.batches[-1].last_index):
                yield f"bit {bit} of byte {position}: {len(found)} entries are recovered silently"

    def after_stop(self, stage: Stage) -> None:
        super().after_stop(stage)
        node = stage.rng.choice(stage.cluster.nodes)
        self._start_damaged(stage, node)

    def _start_damaged(self, stage: Stage, node: Node) -> None:
        """Check that a real member repairs its damaged log automatically."""
        path = min(Path(node.config.wal_dir).glob("*.wal"))
        position = stage.rng.randrange(SEGMENT_HEADER_BYTES, SEGMENT_HEADER_BYTES + 2000)
        flip_bit(path, position, 3)
        stage.cluster.start_missing()
        stage.expect(
            stage.wait(lambda: "damage repaired" in node.log()), "the log was not repaired"
        )
        stage.cluster.wait_serving()


def _flipped(content: bytes, position: int, bit: int) -> bytes:
    changed = bytearray(content)
    changed[position] ^= 1 << bit
    return bytes(changed)


class FlippedStoreBits(Fault):
    """Flips a bit in a stored value. An offline check of the member must detect the damage."""

    row = 15
    name = "store: flipped bits"

    def after_stop(self, stage: Stage) -> None:
        node = stage.rng.choice(stage.cluster.nodes)
        path = Path(node.config.store_dir()) / "data.mdb"
        content = path.read_bytes()
        right = _hash_of_store(node.config)
        places = _places_of(SECRET.encode(), content)
        noticed = 0
        for position in stage.rng.sample(places, min(_STORE_FLIPS, len(places))):
            path.write_bytes(_flipped(content, position, stage.rng.randrange(8)))
            stage.strikes += 1
            is_noticed = bool([*check_replay(node.config, stage.directory / "scratch")])
            noticed += is_noticed
            # A flip in a free or superseded page has no effect, so it does not have to be detected.
            is_other = _hash_of_store(node.config) != right
            stage.expect(is_noticed or not is_other, f"byte {position} is wrong, nobody noticed")
        path.write_bytes(content)
        stage.note(f"{noticed} of {stage.strikes} flips were in pages in use")
        stage.expect(noticed > 0, "no flip was noticed")


def _places_of(text: bytes, content: bytes) -> list[int]:
    """Return the offsets of all occurrences of ``text`` in ``content``."""
    return [match.start() for match in re.finditer(re.escape(text), content)]


def _hash_of_store(config: Config) -> int | None:
    """Return the history hash of a stopped member's store, or None if a value is corrupt."""
    store = LmdbBackend(Path(config.store_dir()), map_bytes=config.map_bytes(), readonly=True)
    try:
        hashing, result = HashKV(has_history=True), None
        while result is None:
            with store.read() as transaction:
                result = hashing.step(transaction, records_max=100_000)
        return result.hash
    except lmdb.CorruptedError:
        return None
    finally:
        store.close()
