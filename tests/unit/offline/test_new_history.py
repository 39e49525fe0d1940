"""Tests that restoring or forcing a new cluster starts a new history.

They also cover dismissing a foreign history.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.doubles.backend import MemoryBackend
from tests.unit.offline.check.member_files import MEMBER_ID, MemberFiles, entry
from tests.unit.offline.stopped_member import MEMBERS, files_of, log_of
from tests.wording import mentions
from zetcd.commands.zetcdutl.main import run
from zetcd.core.apply import Applier, ApplierOptions, Identity, initialise
from zetcd.core.lease import Lessor, LessorOptions
from zetcd.errors import ExitCode, InvalidArgument
from zetcd.messages.kv import CompactionRequest, DeleteRangeRequest, PutRequest
from zetcd.messages.lease import LeaseGrantRequest
from zetcd.messages.raft import Greeting, History, HistoryOrigin, HistoryState
from zetcd.offline.lone_member import force_single_member
from zetcd.offline.new_history import content_digest, dismiss
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.history_file import read_history_state, write_history_state

OWN = History(0xB, HistoryOrigin.FOUNDED, began_ms=2000)
OLDER = Greeting(3, MEMBER_ID, 0, History(0xA, HistoryOrigin.FOUNDED, began_ms=1000), 3)
WRITES = (
    PutRequest(b"a", b"1"),
    PutRequest(b"a", b"2"),
    PutRequest(b"b", b""),
    DeleteRangeRequest(b"b"),
)


def digest_after(*requests) -> bytes:
    backend = MemoryBackend()
    initialise(backend, Identity(1, 1), ())
    applier = Applier(backend, Lessor(LessorOptions()), ApplierOptions(1))
    applier.apply_entries([entry(index, each) for index, each in enumerate(requests, 1)], 0.0)
    while applier.is_compacting:
        applier.compact_step(100)
    with backend.read() as transaction:
        return content_digest(transaction)


def test_the_digest_is_of_what_lives_whatever_was_compacted() -> None:
    assert digest_after(*WRITES) == digest_after(*WRITES, CompactionRequest(5))
    others = (
        WRITES,
        (WRITES[0], PutRequest(b"a", b"3"), *WRITES[2:]),
        (*WRITES, LeaseGrantRequest(60, 7)),
        (*WRITES, *WRITES[2:]),
    )
    assert len({digest_after(*each) for each in others}) == len(others)


def stopped(directory: Path, state: HistoryState) -> MemberFiles:
    files = files_of(directory, log_of(*MEMBERS))
    write_history_state(OSFileSystem(), str(files.paths.wal_dir), 1, state)
    return files


def stored(files: MemberFiles) -> HistoryState:
    return read_history_state(OSFileSystem(), str(files.paths.wal_dir), 1)


def test_a_forced_cluster_names_its_parent_and_where_it_left_it(tmp_path: Path) -> None:
    files = stopped(tmp_path, HistoryState(OWN))
    force_single_member(files.paths)
    forced = stored(files).history
    assert (forced.origin, forced.parent, forced.fork_index) == (HistoryOrigin.FORCED, 0xB, 19)
    assert forced.id not in (0, OWN.id)


def test_only_the_history_that_was_met_is_dismissed(tmp_path: Path) -> None:
    files = stopped(tmp_path, HistoryState(OWN, OLDER))
    with pytest.raises(InvalidArgument, match="blocked by a different history, 000000000000000a"):
        dismiss(files.paths, 0xB)
    assert stored(files) == HistoryState(OWN, OLDER)
    for _ in range(2):
        dismiss(files.paths, 0xA)
        assert stored(files) == HistoryState(OWN, None, (0xA,))


def test_the_command_wants_hex_digits(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert run(["dismiss-history", "0x-1", "--data-dir", str(tmp_path)]) == ExitCode.USAGE
    assert mentions(capsys.readouterr().err, "16 hexadecimal digits", "'0x-1'")
