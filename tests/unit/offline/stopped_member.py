"""Writes a stopped member's log, and reports what the offline commands make of it."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

import pytest

from tests.doubles.backend import MemoryBackend
from tests.unit.offline.check.member_files import MEMBER_ID, MemberFiles, entry
from zetcd.commands.zetcdutl.files import open_snapshot
from zetcd.commands.zetcdutl.main import run
from zetcd.core.etcd_snapshot import Import
from zetcd.core.raft.lone_member import conf_after
from zetcd.core.raft.membership import bootstrap_entries
from zetcd.errors import ExitCode
from zetcd.messages.cluster import Member
from zetcd.messages.kv import PutRequest
from zetcd.messages.raft import ConfState, LogEntry, LogIdentity
from zetcd.offline.check.log_check import LogContent, read_log
from zetcd.offline.lone_member import force_single_member
from zetcd.offline.survey import Survey
from zetcd.runtime.files.durable import OSFileSystem

#: Nothing listens on port 1.
MEMBERS = (
    Member(MEMBER_ID, "a", ("http://127.0.0.1:1",)),
    Member(0xB2, "b", ("http://127.0.0.1:1",)),
    Member(0xC3, "c", ("http://127.0.0.1:1",)),
)


def log_of(*members: Member) -> list[LogEntry]:
    """Return a log with the bootstrap entries followed by some writes."""
    founders = bootstrap_entries(members)
    puts = [entry(index, PutRequest(b"%d" % index, b"v")) for index in range(len(founders) + 1, 20)]
    return [*founders, *puts]


def files_of(directory: Path, log: Sequence[LogEntry], commit: int = 10) -> MemberFiles:
    files = MemberFiles(directory)
    files.write_log(log, commit=commit, life=LogIdentity(1))
    return files


def whole(files: MemberFiles) -> LogContent:
    content = read_log(OSFileSystem(), str(files.paths.wal_dir))
    assert content is not None
    return content


def members_of(files: MemberFiles) -> ConfState:
    """Assert that the entire log is committed, and return the membership as of its last entry."""
    with closing(whole(files)) as content:
        mark, last = content.index.snapshot, content.index.last_index
        assert content.index.hard_state.commit == last
        added = [each for batch in content.entries(mark.index + 1, last + 1) for each in batch]
        return conf_after(mark.conf_state, added)


def refusal(files: MemberFiles, kind: type[Exception]) -> str:
    """Assert that the operation fails without modifying the log, and return the error message."""
    before = [each.read_bytes() for each in files.segments()]
    with pytest.raises(kind) as caught:
        force_single_member(files.paths)
    assert [each.read_bytes() for each in files.segments()] == before
    return str(caught.value)


def exported_revision(files: MemberFiles, *flags: str) -> int:
    """Export a member and return the exported revision.

    The export must not modify the data directory or leave temporary files behind.
    """
    before = files.contents()
    file = files.paths.data_dir.parent / "out" / "saved.db"
    file.parent.mkdir()
    assert run(["export", str(file), f"--data-dir={files.paths.data_dir}", *flags]) == ExitCode.OK
    assert [each.name for each in file.parent.iterdir()] == ["saved.db"]
    assert files.contents() == before
    with open_snapshot(file, verifies=True, needs_digest=True) as reader:
        importing = Import(reader, MemoryBackend())
        while (state := importing.step()) is None:
            pass
    return state.current_revision


def surveyed(files):
    with closing(Survey(files.paths)) as survey:
        return survey.recovery.recoverable
