"""Tests that `check_member` passes intact data directories and detects every kind of damage."""

from __future__ import annotations

import fcntl
import json
import mmap
import os
import struct
from pathlib import Path

import pytest
from click.testing import CliRunner

from tests.unit.offline.check.member_files import MEMBER_ID, MemberFiles, entry, history, part_of
from tests.wording import mentions
from zetcd.commands.main import main
from zetcd.core.mvcc.backend import Table
from zetcd.core.mvcc.key_blocks import BLOCK, FIRST
from zetcd.core.mvcc.record import pack_header
from zetcd.core.mvcc.revision import pack_key
from zetcd.errors import CorruptStore, DataDirMismatch, ExitCode
from zetcd.messages.auth import User, UserAddRequest
from zetcd.messages.cluster import Member, PublishRequest
from zetcd.messages.codec import encode
from zetcd.messages.kv import CompactionRequest, PutRequest
from zetcd.offline.check import CheckOptions, CheckResult, check_member
from zetcd.offline.stopped import defragment

ENTRIES = history()
LAST = len(ENTRIES)


@pytest.fixture
def files(tmp_path: Path) -> MemberFiles:
    """Return a member whose entire log has been applied to its store."""
    files = MemberFiles(tmp_path)
    files.write_log(ENTRIES, commit=LAST)
    files.write_store(ENTRIES)
    return files


@pytest.mark.slow
def test_a_member_that_is_well_passes_in_every_part(files: MemberFiles) -> None:
    report = check_member(files.paths)
    assert report.verdict is CheckResult.OK, report
    assert report.member_id == f"{MEMBER_ID:016x}"
    names = [part.name for part in report.parts]
    tables = [f"table {table.name.lower()}" for table in Table]
    assert names == ["log", "store", "hash", *tables, "replay"]
    assert part_of(report, "log").facts["last_index"] == LAST
    assert part_of(report, "log").facts["segments"] == len(files.segments()) > 1
    assert part_of(report, "table rev").facts["keys"] == 44
    assert part_of(report, "hash").facts["hash"] == part_of(report, "replay").facts["hash"]


@pytest.mark.slow
@pytest.mark.parametrize("harm", ["zeroed", "too long"])
def test_damaged_lists_of_free_pages_are_corruption(files: MemberFiles, harm: str) -> None:
    """See `zetcd.runtime.lmdb.pages` for the page layout."""
    path, page = files.paths.store_dir / "data.mdb", mmap.PAGESIZE
    content = bytearray(path.read_bytes())
    meta = max((0, page), key=lambda at: struct.unpack_from("<Q", content, at + 144))
    root = struct.unpack_from("<Q", content, meta + 80)[0] * page
    if harm == "zeroed":
        content[root : root + page] = bytes(page)
    else:
        content[root + struct.unpack_from("<H", content, root + 16)[0] + 17] ^= 1
    path.write_bytes(content)
    assert check_member(files.paths).verdict is CheckResult.CORRUPT
    with pytest.raises(CorruptStore, match="Damaged data"):
        defragment(files.paths)
    assert path.read_bytes() == content


@pytest.mark.slow
def test_a_log_whose_repair_is_not_done_does_not_pass(files: MemberFiles) -> None:
    files.replace_log(())
    log = part_of(check_member(files.paths), "log")
    assert log.verdict is CheckResult.SKIPPED
    assert "not yet caught up with a leader" in log.summary


@pytest.mark.slow
def test_a_store_that_was_cut_is_not_defragmented(files: MemberFiles) -> None:
    os.truncate(files.paths.store_dir / "data.mdb", 4 * mmap.PAGESIZE)
    before = files.contents()
    with pytest.raises(CorruptStore, match="the file is damaged"):
        defragment(files.paths)
    assert files.contents() == before


@pytest.mark.slow
def test_nothing_is_written(files: MemberFiles) -> None:
    (files.paths.store_dir / "lock.mdb").unlink(missing_ok=True)
    before = files.contents()
    check_member(files.paths)
    assert files.contents() == before


@pytest.mark.slow
def test_progress_is_told_and_ends_where_it_said(checkpointed: MemberFiles) -> None:
    told: dict[str, tuple[int, int]] = {}

    def note(what: str, done: int, total: int) -> None:
        told[what] = (done, total)

    check_member(checkpointed.paths, CheckOptions(progress=note))
    assert list(told) == [
        "log segments",
        "checkpoint bytes",
        "store pages",
        "replayed entries",
        "compared tables",
    ]
    for what in ("log segments", "store pages", "replayed entries", "compared tables"):
        assert told[what][0] == told[what][1], what


@pytest.mark.slow
def test_a_changed_value_is_named(files: MemberFiles) -> None:
    record = pack_header(2, 2, 0, 0, 1) + b"a" + b"tampered"
    files.put_into_store(Table.REV, pack_key(5, 0), record)
    report = check_member(files.paths)
    assert report.verdict is CheckResult.CORRUPT
    assert part_of(report, "hash").verdict is CheckResult.CORRUPT
    part = part_of(report, "table rev")
    assert part.facts["differences"] == 1
    (difference,) = part.differences
    assert mentions(difference, "revision 5.0", "store has put", "'a' (version 2")
    assert "8 bytes" in difference
    assert mentions(difference, "log has put", "'a' (version 2")
    assert "tampered" not in difference


@pytest.mark.slow
def test_a_lost_record_an_invented_one_and_a_lease_are_found(files: MemberFiles) -> None:
    files.put_into_store(Table.REV, pack_key(10, 0), None)
    files.put_into_store(Table.LEASE, (9).to_bytes(8, "big"), b"\0" * 16)
    files.put_into_store(Table.MEMBER, MEMBER_ID.to_bytes(8, "big"), None)
    files.put_into_store(Table.ALARM, b"x", b"y")
    report = check_member(files.paths)
    corrupt = [part.name for part in report.parts if part.verdict is CheckResult.CORRUPT]
    assert corrupt == ["scrub", "hash", "table rev", "table lease", "table member", "table alarm"]
    assert (
        part_of(report, "table rev").differences[0].startswith("revision 10.0: store has nothing")
    )
    assert "log has nothing" in part_of(report, "table lease").differences[0]


@pytest.mark.slow
def test_a_changed_user_is_named_and_no_secret_is(tmp_path: Path) -> None:
    files = MemberFiles(tmp_path)
    entries = [*ENTRIES, entry(LAST + 1, UserAddRequest("al", password_hash=b"RIGHT"))]
    files.write_log(entries, commit=LAST + 1)
    files.write_store(entries)
    files.put_into_store(Table.AUTH, b"ual", encode(User("al", b"WRONG", ("root",), since=2)))
    report = check_member(files.paths)
    (difference,) = part_of(report, "table auth").differences
    assert mentions(difference, "user al", "store", "roles root", "log", "roles none")


@pytest.mark.slow
def test_what_version_0_1_0_did_not_store_is_no_damage(tmp_path: Path) -> None:
    files = MemberFiles(tmp_path)
    published = PublishRequest(Member(MEMBER_ID, "a"), log_version=1)
    entries = [*ENTRIES, entry(LAST + 1, published)]
    files.write_log(entries, commit=LAST + 1)
    files.write_store(entries)
    files.put_into_store(Table.META, b"log_version/%016x" % MEMBER_ID, None)
    assert check_member(files.paths).verdict is CheckResult.OK


@pytest.mark.slow
def test_a_wrong_count_of_keys_is_named(files: MemberFiles) -> None:
    files.put_into_store(Table.COUNT, FIRST, BLOCK.pack(1_000, 1, 1))
    part = part_of(check_member(files.paths), "table count")
    assert part.summary == "1 of 1 key counts are incorrect"
    assert mentions(part.differences[0], "block 1", "1000 keys")


@pytest.mark.slow
def test_a_flipped_bit_in_the_index_is_found_without_the_log(files: MemberFiles) -> None:
    store = files.paths.store_dir / "data.mdb"
    store.write_bytes(store.read_bytes().replace(b"key 17\xff\xff", b"key 1w\xff\xff"))
    for segment in files.segments():
        segment.unlink()
    report = check_member(files.paths)
    assert report.verdict is CheckResult.CORRUPT
    assert mentions(
        part_of(report, "scrub").differences[0], "table index", "24.0", "no index entry"
    )


@pytest.mark.slow
def test_only_the_first_differences_are_spelled_out(files: MemberFiles) -> None:
    for revision in range(10, 30):
        files.put_into_store(Table.REV, pack_key(revision, 0), b"garbage")
    part = part_of(check_member(files.paths), "table rev")
    assert part.facts["differences"] == 20
    assert len(part.differences) == 5
    assert "unreadable" in part.differences[0]


@pytest.mark.slow
def test_a_store_behind_the_log_is_compared_where_it_is(tmp_path: Path) -> None:
    files = MemberFiles(tmp_path)
    files.write_log(ENTRIES, commit=LAST)
    files.write_store(ENTRIES[:20])
    report = check_member(files.paths)
    assert report.verdict is CheckResult.OK, report
    assert f"{LAST - 20} committed entries behind the log" in part_of(report, "store").summary
    assert part_of(report, "replay").facts["index"] == LAST


@pytest.mark.slow
def test_what_is_applied_is_committed_also_where_the_log_does_not_say_so(tmp_path: Path) -> None:
    files = MemberFiles(tmp_path)
    files.write_log(ENTRIES, commit=10)
    files.write_store(ENTRIES)
    report = check_member(files.paths)
    assert report.verdict is CheckResult.OK, report
    assert part_of(report, "replay").facts["index"] == LAST


def ahead(tmp_path: Path) -> MemberFiles:
    """Return a member whose store is ahead of its log, where the missing entries include a compaction."""
    files = MemberFiles(tmp_path)
    files.write_log(ENTRIES, commit=LAST)
    more = [entry(LAST + 1, PutRequest(b"a", b"new")), entry(LAST + 2, CompactionRequest(20))]
    files.write_store([*ENTRIES, *more])
    return files


@pytest.mark.slow
def test_a_store_ahead_of_the_log_is_compared_as_far_as_the_log_goes(tmp_path: Path) -> None:
    report = check_member(ahead(tmp_path).paths)
    assert report.verdict is CheckResult.OK, report
    assert "ahead of the local log" in part_of(report, "store").summary
    assert [part.name for part in report.parts] == ["log", "store", "hash", "table rev", "replay"]


@pytest.mark.slow
def test_a_difference_in_a_store_ahead_of_the_log_is_found(tmp_path: Path) -> None:
    files = ahead(tmp_path)
    files.put_into_store(Table.REV, pack_key(30, 0), None)
    report = check_member(files.paths)
    assert part_of(report, "hash").verdict is CheckResult.CORRUPT
    assert (
        part_of(report, "table rev").differences[0].startswith("revision 30.0: store has nothing")
    )


@pytest.mark.slow
def test_an_unfinished_compaction_is_no_difference(tmp_path: Path) -> None:
    files = MemberFiles(tmp_path)
    files.write_log(ENTRIES, commit=LAST)
    files.write_store(ENTRIES, compacts=False)
    before = files.contents()
    assert check_member(files.paths).verdict is CheckResult.OK
    assert files.contents() == before


@pytest.mark.slow
def test_an_entry_applied_with_another_term_than_was_committed(tmp_path: Path) -> None:
    files = MemberFiles(tmp_path)
    files.write_log(ENTRIES, commit=LAST)
    other = [*ENTRIES[:-1], entry(LAST, PutRequest(b"other"), term=2)]
    files.write_store(other)
    report = check_member(files.paths)
    assert report.verdict is CheckResult.CORRUPT
    assert f"applied entry {LAST} with term 2" in part_of(report, "comparison").summary


@pytest.mark.slow
@pytest.mark.parametrize("segment", [0, 1])
def test_a_flipped_bit_in_the_log(files: MemberFiles, segment: int) -> None:
    files.flip_bit(files.segments()[segment], 1000)
    report = check_member(files.paths)
    assert report.verdict is CheckResult.CORRUPT
    part = part_of(report, "log")
    assert part.verdict is CheckResult.CORRUPT
    assert files.segments()[segment].name in part.summary
    with pytest.raises(KeyError):
        part_of(report, "replay")


@pytest.mark.slow
def test_a_missing_segment(files: MemberFiles) -> None:
    files.segments()[1].unlink()
    part = part_of(check_member(files.paths), "log")
    assert part.verdict is CheckResult.CORRUPT
    assert "segment 1 is missing" in part.summary


@pytest.fixture
def checkpointed(tmp_path: Path) -> MemberFiles:
    """Return a member with two checkpoints and a log whose first entries have been discarded."""
    files = MemberFiles(tmp_path)
    files.write_checkpoint(ENTRIES[:20])
    # Fetched from another member.
    files.write_checkpoint(ENTRIES[:30], member_id=0xB2)
    files.write_log(ENTRIES, commit=LAST, marks=[20, 30], released=20)
    files.write_store(ENTRIES)
    assert len(files.segments()) < 4
    return files


@pytest.mark.slow
def test_the_newest_checkpoint_and_the_log_lead_to_the_store(checkpointed: MemberFiles) -> None:
    before = checkpointed.contents()
    report = check_member(checkpointed.paths)
    assert report.verdict is CheckResult.OK, report
    assert checkpointed.contents() == before
    names = [part.name for part in report.parts[:4]]
    assert names == ["log", "checkpoint 20", "checkpoint 30", "store"]
    assert part_of(report, "log").facts["checkpoint_mark"] == 30
    assert part_of(report, "replay").facts["from_index"] == 30
    oldest = check_member(checkpointed.paths, CheckOptions(prefers_oldest=True))
    assert part_of(oldest, "replay").facts["from_index"] == 20
    assert oldest.verdict is CheckResult.OK


@pytest.mark.slow
@pytest.mark.parametrize("offset", [5000, -10, -70])
def test_a_flipped_bit_in_a_checkpoint(checkpointed: MemberFiles, offset: int) -> None:
    newest = max(checkpointed.paths.checkpoint_dir.iterdir())
    checkpointed.flip_bit(newest, offset % newest.stat().st_size)
    report = check_member(checkpointed.paths)
    assert part_of(report, "checkpoint 30").verdict is CheckResult.CORRUPT
    # The log records a checkpoint at index 30, and the previous checkpoint is too old to replace it.
    assert part_of(report, "checkpoint 30 or newer").verdict is CheckResult.CORRUPT
    assert part_of(report, "replay").facts["from_index"] == 20
    assert part_of(report, "table rev").verdict is CheckResult.OK


@pytest.mark.slow
def test_a_change_from_before_the_checkpoint_is_found_too(checkpointed: MemberFiles) -> None:
    checkpointed.put_into_store(Table.REV, pack_key(10, 0), None)
    part = part_of(check_member(checkpointed.paths), "table rev")
    assert part.differences[0].startswith("revision 10.0: store has nothing")


@pytest.mark.slow
def test_checkpoints_beside_a_damaged_log_are_verified(checkpointed: MemberFiles) -> None:
    checkpointed.flip_bit(checkpointed.segments()[-1], 700)
    report = check_member(checkpointed.paths)
    assert part_of(report, "log").verdict is CheckResult.CORRUPT
    assert part_of(report, "checkpoint 30").verdict is CheckResult.OK


@pytest.mark.slow
def test_lost_checkpoints_are_missed(checkpointed: MemberFiles) -> None:
    for path in checkpointed.paths.checkpoint_dir.iterdir():
        path.unlink()
    report = check_member(checkpointed.paths)
    assert part_of(report, "checkpoint 30 or newer").verdict is CheckResult.CORRUPT
    assert "no checkpoint" in part_of(report, "replay").summary


@pytest.mark.slow
def test_a_log_that_begins_late_without_a_checkpoint(files: MemberFiles) -> None:
    files.segments()[0].unlink()
    assert check_member(files.paths).verdict is CheckResult.CORRUPT


def test_a_store_that_a_start_would_discard_is_not_passed(files: MemberFiles) -> None:
    (files.paths.store_dir / "trust").write_text("another boot")
    report = check_member(files.paths)
    assert report.verdict is CheckResult.SKIPPED
    assert part_of(report, "replay").verdict is CheckResult.OK


@pytest.mark.slow
def test_a_store_file_that_was_cut_short(files: MemberFiles) -> None:
    path = files.paths.store_dir / "data.mdb"
    os.truncate(path, 8192)
    report = check_member(files.paths)
    assert part_of(report, "store").verdict is CheckResult.CORRUPT
    assert part_of(report, "replay").verdict is CheckResult.OK


@pytest.mark.slow
def test_a_log_that_makes_no_sense(tmp_path: Path) -> None:
    files = MemberFiles(tmp_path)
    broken = entry(LAST + 1)
    files.write_log([*ENTRIES, type(broken)(broken.type, 1, LAST + 1, b"\xff")], commit=LAST + 1)
    files.write_store(ENTRIES)
    report = check_member(files.paths)
    assert part_of(report, "replay").verdict is CheckResult.CORRUPT
    assert f"entry {LAST + 1} cannot be decoded" in part_of(report, "replay").summary


@pytest.mark.parametrize("directory", ["data_dir", "wal_dir"])
def test_a_member_that_runs_is_refused(files: MemberFiles, directory: str) -> None:
    path: Path = getattr(files.paths, directory) / "lock"
    with path.open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        with pytest.raises(DataDirMismatch, match="in use"):
            check_member(files.paths)


def test_a_directory_without_a_log_cannot_be_checked(tmp_path: Path) -> None:
    with pytest.raises(DataDirMismatch, match="no write-ahead log"):
        check_member(MemberFiles(tmp_path).paths)


@pytest.mark.slow
def test_the_command_prints_a_table(files: MemberFiles) -> None:
    done = CliRunner().invoke(main, ["check", "--data-dir", str(files.paths.data_dir)])
    assert done.exit_code == ExitCode.OK, done.output
    assert "table lease_keys" in done.output
    assert f"entries 1 to {LAST}" in done.output


@pytest.mark.slow
def test_the_command_prints_json_and_its_own_code_for_corruption(files: MemberFiles) -> None:
    files.put_into_store(Table.REV, pack_key(10, 0), None)
    done = CliRunner().invoke(main, ["check", "--json", "--data-dir", str(files.paths.data_dir)])
    assert done.exit_code == ExitCode.CORRUPTION
    report = json.loads(done.stdout)
    assert report["verdict"] == "corrupt"
    assert {part["verdict"] for part in report["parts"]} == {"ok", "corrupt"}


def test_the_command_says_why_it_cannot_check(tmp_path: Path) -> None:
    done = CliRunner().invoke(main, ["check", "--data-dir", str(tmp_path)])
    assert done.exit_code == ExitCode.DATA_DIR
    assert mentions(done.stderr, "cannot run the check", "no write-ahead log")
