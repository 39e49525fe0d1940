"""Tests which folder the commands take, and how a recovered cluster becomes the default."""

import json
import shlex
import shutil
from contextlib import ExitStack, closing
from pathlib import Path

import msgspec
import pytest

from tests.unit.backup.archives import archive_of
from tests.unit.backup.history import CLUSTER
from tests.unit.backup.members import FIRST, LATER, Copy, keys_in, own_keys
from tests.unit.commands.backup.command_line import run
from zetcd.backup.catalog import archives_in
from zetcd.backup.comparison import archive_ends
from zetcd.backup.maintenance import ArchiveMaintenance
from zetcd.backup.repository import StoredArchive
from zetcd.core.archive.choice import TAKE_OVER_NAME, FolderReport, Reason
from zetcd.core.archive.ranks import chosen_name
from zetcd.core.archive.segment import DIGEST_AT_START, Timestamp
from zetcd.errors import ExitCode
from zetcd.messages.raft import EntryType, HistoryOrigin, LogEntry
from zetcd.messages.recovery import Recoverable
from zetcd.offline.candidates import Candidate, Candidates
from zetcd.offline.plan import Kinship
from zetcd.runtime.files.archive_hold import read_summary

ORIGINAL = f"{FIRST}-{0:016x}"


@pytest.fixture
def place(tmp_path):
    return tmp_path / "archive"


@pytest.fixture
def cluster(tmp_path, place):
    """Return a function that makes a member with the given history id."""
    with ExitStack() as stack:

        def make(history, name=""):
            made = Copy(tmp_path / f"{history}{name}", archive_of(place), history)
            return stack.enter_context(closing(made))

        yield make


@pytest.fixture
def original(cluster):
    return cluster(0xA).write(b"original", 5).archive().stop()


def report(place, *flags):
    return msgspec.json.decode(run("folders", place, "--json", *flags).stdout, type=FolderReport)


def maintain(member):
    """Let the member's archiver check its archive, and return whether it asks for a choice."""
    member.archive()
    with closing(ArchiveMaintenance(0, None, None)) as maintenance:
        maintenance.step(member.archiver, 0, waits=True)
        maintenance.raise_failure()
    return read_summary(member.log.paths.wal_dir).needs_choice


def take_over(member):
    assert run("take-over", "--data-dir", member.log.paths.data_dir).exit_code == 0
    return member


@pytest.mark.parametrize("history", [0xA, 0xB], ids=["an old image", "a start without the disk"])
@pytest.mark.parametrize(
    "command",
    [
        "restore --from {0} --data-dir {0}.new",
        "export {0} {0}.new",
        "get {0}",
        "log {0}",
        "now {0}",
        "mark {0} name --to-revision 2",
    ],
)
def test_no_command_takes_the_latest_folder(place, original, cluster, history, command):
    stray = cluster(history, "stray").write(b"stray", 1).archive()
    refused = run(*command.format(place).split())
    assert (refused.exit_code, Path(f"{place}.new").exists()) == (ExitCode.FAILED, False)
    ready = [shlex.split(each, comments=True) for each in refused.stderr.splitlines()[1:]]
    assert {each[-1] for each in ready} == {original.name, stray.name}
    assert run(*ready[0][2:]).exit_code == 0


def test_a_recovered_cluster_takes_over_until_the_original_grows(place, original, cluster):
    recovered = take_over(cluster(0xB).write(b"recovered", 1))
    assert not maintain(recovered)
    recovered.write(b"later", 9).archive()
    assert keys_in(place) == own_keys(recovered, place)
    assert not (recovered.log.paths.wal_dir / TAKE_OVER_NAME).exists()
    second = take_over(cluster(0xC).write(b"second", 1))
    assert not maintain(second)
    assert keys_in(place) == own_keys(second, place)
    original.write(b"returned", 1).archive()
    found = report(place)
    assert (found.default, found.reason, found.chosen) == ("", Reason.OVERTAKEN, second.name)
    assert maintain(second)


def test_an_idle_original_that_still_runs_ends_a_take_over(place, original, cluster):
    maintain(take_over(cluster(0xB).write(b"drill", 1)))
    original.archive()
    assert report(place).reason is Reason.OVERTAKEN


def test_a_late_member_does_not_overrule_an_administrator(place, original, cluster):
    maintain(take_over(take_over(cluster(0xB))))
    run("choose", place, original.name)
    assert maintain(take_over(cluster(0xB, "late")))
    assert report(place).chosen == original.name


def test_an_old_image_does_not_take_over(place, original, cluster):
    image = take_over(cluster(0xA, "image"))
    assert maintain(image)
    assert (image.name != original.name, report(place).reason) == (True, Reason.UNCHOSEN)


def forced(member, parent, fork_index):
    member.log.name_history(
        int(member.history, 16), HistoryOrigin.FORCED, parent=parent, fork_index=fork_index
    )
    return member


def end_of(member):
    return member.seen().applied.index


def test_a_forced_cluster_that_has_all_of_the_default_takes_over_unasked(place, original, cluster):
    first = forced(cluster(0xB), 0xA, end_of(original)).write(b"first", 9)
    assert not maintain(first)
    second = forced(cluster(0xC), 0xB, end_of(first.stop())).write(b"second", 1)
    assert not maintain(second)
    assert keys_in(place) == own_keys(second, place)
    original.archive()
    assert report(place).reason is Reason.OVERTAKEN


@pytest.mark.parametrize("doubt", ["lacks an entry", "other parent", "no default", "passed over"])
def test_any_other_forced_cluster_asks_for_a_choice(place, original, cluster, doubt):
    parent = 0xD if doubt == "other parent" else 0xA
    member = forced(cluster(0xB), parent, end_of(original) - (doubt == "lacks an entry"))
    if doubt == "no default":
        cluster(0xC).archive().stop()
    member.archive()
    if doubt == "passed over":
        run("choose", place, original.name)
    assert maintain(member)


@pytest.mark.parametrize("is_chosen", [False, True])
def test_a_plan_heeds_a_folder_that_was_chosen_after_the_members_own(
    place, original, cluster, is_chosen
):
    member = cluster(0xB).archive().stop()
    member.log.name_history(0xB, HistoryOrigin.RESTORED, parent=0xA)
    if is_chosen:
        run("choose", place, original.name)
    local = Candidate("1", wal_dir=str(member.log.paths.wal_dir))
    found = Candidates(f"{CLUSTER:x}", (local,), member.history)
    ends = archive_ends(archives_in(archive_of(place).store), found, local, pytest.fail)
    kinship = {each.label: each.kinship for each in ends}[original.name]
    assert kinship is (Kinship.LATER if is_chosen else Kinship.EARLIER)


@pytest.mark.parametrize(("revision", "expected"), [(1, Kinship.LATER), (10**9, Kinship.EARLIER)])
def test_a_plan_passes_over_no_higher_revision_on_the_word_of_a_clock(
    place, original, cluster, revision, expected
):
    member = cluster(0xB).archive().stop()
    member.log.name_history(0xB, HistoryOrigin.FOUNDED, began_ms=2**62)
    kept = Recoverable(revision=revision)
    local = Candidate("1", wal_dir=str(member.log.paths.wal_dir), recoverable=kept)
    found = Candidates(f"{CLUSTER:x}", (local,), member.history)
    ends = archive_ends(archives_in(archive_of(place).store), found, local, pytest.fail)
    assert {each.label: each.kinship for each in ends}[original.name] is expected


def test_an_archiver_asks_for_a_choice_until_it_is_made(place, original, cluster):
    assert not maintain(original)
    original.stop()
    later = cluster(0xB)
    assert maintain(later)
    run("choose", place, later.name)
    assert not maintain(later)


def test_an_unrelated_cluster_needs_no_choice_but_a_cluster_id(place, original, cluster):
    recovered = take_over(cluster(0xB))
    maintain(recovered)
    unrelated = StoredArchive(archive_of(place).store, CLUSTER + 1)
    entry, seen = LogEntry(EntryType.NORMAL, 1, 1), Timestamp(0, 1000, 1, 1)
    unrelated.put_segment([entry], DIGEST_AT_START, (seen,))
    assert not maintain(recovered)
    narrowed = report(place, "--cluster", "c1")
    assert (report(place).default, narrowed.default, len(narrowed.folders)) == ("", LATER, 3)
    assert original.name in [each.name for each in narrowed.folders]
    run("choose", place, LATER)
    assert keys_in(place) == own_keys(recovered, place)


def test_a_choice_without_contents_is_read_as_before_and_a_damaged_one_is_void(
    place, original, cluster
):
    cluster(0xB).archive().stop()
    archive_of(place).put_claim(chosen_name(2**45))
    assert report(place).default == original.name
    (place / FIRST / chosen_name(2**45)).write_bytes(b'{"ends": {"')
    assert report(place).reason is Reason.OVERTAKEN
    run("choose", place, original.name)
    assert report(place).default == original.name


def test_damage_does_not_hide_that_a_folder_has_grown(place, original, cluster):
    maintain(take_over(cluster(0xB)))
    original.write(b"returned", 1).archive()
    shutil.rmtree(place / FIRST / "lines")
    max((place / FIRST / "log").iterdir()).write_bytes(b"damaged")
    assert report(place).reason is Reason.OVERTAKEN


def test_the_report_tells_an_empty_archive_from_one_that_cannot_be_read(place, tmp_path):
    assert run("folders", place).exit_code == ExitCode.USAGE
    assert report(place, "--missing-ok") == FolderReport("", Reason.EMPTY, "", 0, ())
    place.symlink_to(place)
    done = run("folders", place, "--json", "--missing-ok", "--output", tmp_path / "out")
    assert (done.exit_code, (tmp_path / "out").exists()) == (ExitCode.FAILED, False)


def test_the_report_describes_a_folder(place, original, tmp_path):
    flags = ("--json", "--write-check", "--bytes-max", 4096, "--output", tmp_path / "out")
    assert run("folders", place, *flags).stdout == ""
    found = json.loads((tmp_path / "out").read_text())
    (only,) = found.pop("folders")
    assert found == {"default": ORIGINAL, "reason": "only", "chosen": "", "omitted": 0}
    assert (only["cluster_id"], only["history_id"]) == (FIRST, original.history)
    assert (only["last_revision"], only["last_entry"]) == (9, original.seen().applied.index)
    assert ORIGINAL in run("folders", place).stdout


@pytest.mark.parametrize("flags", [(), ("--take-over",)])
def test_a_restore_takes_over_only_on_request(place, original, tmp_path, flags):
    restore = ("restore", "--from", place, "--json", "--data-dir")
    result = json.loads(run(*restore, tmp_path / "one", *flags).stdout)
    assert (tmp_path / "one/wal" / TAKE_OVER_NAME).exists() == bool(flags)
    original.write(b"later", 1).archive()
    assert json.loads(run(*restore, tmp_path / "two", *result["options"]).stdout) == result


def test_a_take_over_needs_a_log(tmp_path):
    assert run("take-over", "--data-dir", tmp_path).exit_code == ExitCode.DATA_DIR
