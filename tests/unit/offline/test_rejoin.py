"""Tests that the same `zetcd recover` command leaves one survivor, and deletes nothing."""

from __future__ import annotations

import re
import shlex
import shutil
import socket
import time
from pathlib import Path

import msgspec
import pytest
from click.testing import CliRunner

from tests.unit.offline.check.member_files import MEMBER_ID
from tests.unit.offline.stopped_member import MEMBERS, files_of, log_of, members_of
from zetcd.commands.recovery.commands import recover_command
from zetcd.common.revisions import clock_floor
from zetcd.core.apply.tables import load_members
from zetcd.core.archive.choice import TAKE_OVER_NAME
from zetcd.core.mvcc.state import load_state
from zetcd.core.raft.lone_member import successor_id
from zetcd.messages.cluster import Member
from zetcd.messages.raft import ConfState, History, HistoryState
from zetcd.messages.recovery import Recoverable
from zetcd.offline.candidates import Candidate, Candidates
from zetcd.offline.rebuild import open_recoverable_data
from zetcd.runtime.files.archive_hold import ArchiveHold
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.history_file import read_history, write_history_state

APART = [
    Member(each.id, each.name, (f"http://127.0.0.{n}:1",)) for n, each in enumerate(MEMBERS, 1)
]


@pytest.fixture
def files(tmp_path):
    made = files_of(tmp_path, log_of(*APART))
    write_history_state(OSFileSystem(), str(made.paths.wal_dir), 1, HistoryState(History(0x77)))
    return made


def recover(files, survivor=MEMBER_ID, history="77", index=19, answer="y", more=()):
    arguments = [f"--history={history}", f"--survivor={survivor:x}", f"--min-index={index}", *more]
    arguments.append(str(files.paths.data_dir))
    return CliRunner().invoke(recover_command, arguments, answer, catch_exceptions=False)


def segments(directory: Path) -> list[bytes]:
    return [each.read_bytes() for each in sorted(directory.glob("*.wal"))]


def test_the_survivor_gets_a_successor_for_each_other_voter_once(files):
    assert recover(files).exit_code == 0
    history = read_history(OSFileSystem(), str(files.paths.wal_dir))
    successors = sorted(successor_id(each, history.id) for each in APART[1:])
    assert members_of(files) == ConfState((MEMBER_ID,), tuple(successors))
    before = segments(files.paths.wal_dir)
    assert recover(files).exit_code == 0
    assert segments(files.paths.wal_dir) == before


@pytest.mark.parametrize("is_archived", [False, True])
def test_an_archived_survivor_takes_over_the_archive(files, is_archived):
    if is_archived:
        ArchiveHold(files.paths.wal_dir).close()
    assert recover(files).exit_code == 0
    assert (files.paths.wal_dir / TAKE_OVER_NAME).exists() == is_archived


def test_a_survivor_that_lost_power_before_its_batch_finishes_the_recovery(files):
    path = files.segments()[-1]
    before = path.read_bytes()
    recover(files)
    path.write_bytes(before)
    (files.paths.wal_dir / "synced").unlink(missing_ok=True)
    assert recover(files).exit_code == 0
    assert members_of(files).voters == (MEMBER_ID,)


@pytest.mark.parametrize("is_interrupted", [False, True])
def test_another_member_moves_its_data_aside_once(files, is_interrupted):
    data_dir, before = files.paths.data_dir, segments(files.paths.wal_dir)
    if is_interrupted:
        (data_dir / "before-recovery.partial").mkdir()
    for _ in range(2):
        assert recover(files, survivor=0xB2).exit_code == 0
        (aside,) = data_dir.glob("before-recovery*")
        assert (segments(aside / "wal"), files.paths.wal_dir.exists()) == (before, False)


def test_a_log_outside_the_data_directory_stays_on_its_disk(files, tmp_path_factory):
    before = segments(files.paths.wal_dir)
    wal_dir = Path(shutil.move(files.paths.wal_dir, tmp_path_factory.mktemp("disk")))
    assert recover(files, survivor=0xB2, more=[f"--wal-dir={wal_dir}"]).exit_code == 0
    (aside,) = wal_dir.glob("before-recovery-*")
    assert (segments(aside), segments(wal_dir)) == (before, [])


@pytest.mark.parametrize(
    "mistake",
    [
        {"answer": "n"},
        {"answer": "", "survivor": 0xB2},
        {"history": "78"},
        {"history": "78", "survivor": 0xB2},
        {"history": "-1"},
        {"survivor": 0xD4},
        {"index": 20},
        {"more": ["--moved=d4=http://127.0.0.9:1"]},
        {"more": ["--moved=b2=nowhere"]},
        {"more": ["--moved=b2=http://127.0.0.9:1", "--moved=c3=http://127.0.0.9:1"]},
        {"more": ["--keep=a"]},
    ],
    ids=str,
)
def test_a_mistake_changes_nothing(files, mistake):
    before = segments(files.paths.wal_dir)
    assert recover(files, **mistake).exit_code != 0
    assert segments(files.paths.wal_dir) == before
    assert read_history(OSFileSystem(), str(files.paths.wal_dir)).id == 0x77


def test_a_survey_of_one_member_does_not_print_the_command_for_all(files):
    said = CliRunner().invoke(recover_command, [str(files.paths.data_dir)]).output
    assert (said.count("not reached"), "--survivor" in said) == (2, False)


def test_a_survivor_refuses_a_later_choice_of_another_survivor(files):
    recover(files)
    before, result = segments(files.paths.wal_dir), recover(files, survivor=0xB2)
    assert (result.exit_code != 0, "two clusters" in result.output) == (True, True)
    assert segments(files.paths.wal_dir) == before


@pytest.mark.parametrize("survivor", [MEMBER_ID, 0xB2])
def test_a_member_that_committed_entries_after_the_survey_refuses_it(files, survivor):
    before, result = segments(files.paths.wal_dir), recover(files, survivor, index=5)
    assert (result.exit_code != 0, segments(files.paths.wal_dir)) == (True, before)
    (advised,) = re.findall(r"--min-index (\d+)", result.output)
    assert recover(files, survivor, index=advised).exit_code == 0


def test_a_member_with_more_entries_gives_way_if_the_loss_is_accepted(files):
    assert recover(files, 0xB2, index=5, more=["--accept-loss"]).exit_code == 0


def test_the_printed_plan_records_new_addresses_and_its_revision_increase(files, tmp_path_factory):
    scratch, urls = tmp_path_factory.mktemp("plan"), [(f"http://127.0.1.{n}:1",) for n in (1, 2, 3)]
    members = tuple(
        Candidate(f"{each.id:x}", each.name, Recoverable(9, 1), configured_urls=moved)
        for each, moved in zip(APART, urls, strict=True)
    )
    (scratch / "b.json").write_bytes(msgspec.json.encode(Candidates("c1", members)))
    before, sources = files.contents(), [str(files.paths.data_dir), str(scratch / "b.json")]
    plan = CliRunner().invoke(recover_command, sources, catch_exceptions=False)
    assert (plan.exit_code, files.contents()) == (0, before)
    (command,) = map(shlex.split, re.findall(r"(?m)^    zetcd recover (.*)", plan.output))
    floor = clock_floor(time.time())
    assert CliRunner().invoke(recover_command, command, "y").exit_code == 0
    with open_recoverable_data(files.paths, scratch, print) as store, store.read() as transaction:
        assert sorted(each.peer_urls for each in load_members(transaction).values()) == urls
        assert floor <= load_state(transaction).current_revision <= clock_floor(time.time())


@pytest.mark.slow
@pytest.mark.parametrize("flags", [[], ["--keep=a1"]])
def test_a_member_that_was_left_out_is_not_told_to_found_a_cluster(tmp_path, flags):
    with socket.create_server(("127.0.0.1", 0)) as peer:
        running = Member(0xB2, "b", (f"http://127.0.0.1:{peer.getsockname()[1]}",))
        log = log_of(APART[0], running, APART[2])
        made = files_of(tmp_path, log)
        made.write_store(log)
        said = CliRunner().invoke(recover_command, [str(made.paths.data_dir), *flags]).output
    assert "second cluster" in said
    assert not re.search("force-new-cluster|--keep", said)


def test_the_plan_forces_a_cluster_without_the_other_members_only_on_request(files):
    first = CliRunner().invoke(
        recover_command, [str(files.paths.data_dir), "--archive=/no/archive"]
    )
    assert (first.exit_code, "force-new-cluster" in first.output) == (1, False)
    assert "Could not read the archive" in first.output
    chosen = CliRunner().invoke(recover_command, shlex.split(first.output.splitlines()[-1])[2:])
    assert (chosen.exit_code, "force-new-cluster" in chosen.output) == (0, True)


def test_the_plan_refuses_two_copies_of_one_member(files, tmp_path_factory):
    copy = shutil.copytree(files.paths.data_dir, tmp_path_factory.mktemp("copy") / "data")
    result = CliRunner().invoke(recover_command, [str(files.paths.data_dir), str(copy)])
    assert (result.exit_code, str(copy) in result.output) == (2, True)
