"""Tests that `zetcd survivor` combines local data directories with reports from other machines."""

from __future__ import annotations

import json
import shlex

import msgspec
import pytest
from click.testing import CliRunner

from tests.unit.offline.stopped_member import MEMBERS, files_of, log_of
from zetcd.commands.main import main
from zetcd.commands.recovery.survivor import survivor_command
from zetcd.errors import ExitCode
from zetcd.messages.recovery import Recoverable
from zetcd.offline.candidates import Candidate, Candidates


def survivor(*arguments):
    return CliRunner().invoke(survivor_command, list(map(str, arguments)), catch_exceptions=False)


def plan_after(said):
    """Run the command to which the survey points."""
    return (
        CliRunner()
        .invoke(main, shlex.split(said.splitlines()[-1])[1:], catch_exceptions=False)
        .output
    )


def saved(path, *members, cluster_id="c1", **fields):
    path.write_bytes(msgspec.json.encode(Candidates(cluster_id, members, **fields)))
    return path


@pytest.mark.parametrize(
    ("other", "chosen"),
    [
        pytest.param(Candidate("b2", "b", Recoverable(20, 2)), "b2", id="ahead"),
        pytest.param(Candidate("b2", "b", Recoverable(18, 1, is_intact=True)), "a1", id="behind"),
        pytest.param(Candidate("b2", "b"), "a1", id="not reached"),
        pytest.param(Candidate("b2", "b", is_running=True), "", id="has not reported"),
    ],
)
def test_a_members_files_count_more_than_what_it_reported_earlier(tmp_path, other, chosen):
    files = files_of(tmp_path, log_of(*MEMBERS))
    before = files.contents()
    report = saved(
        tmp_path / "b.json", other, Candidate("a1", "a", Recoverable(99, 2), is_running=True)
    )
    done = survivor(files.paths.data_dir, report, "-w", "json")
    assert (json.loads(done.output)["survivor"], done.exit_code) == (chosen, 0 if chosen else 1)
    assert files.contents() == before


def test_sources_that_cannot_be_compared_are_refused(tmp_path):
    member = Candidate("a1", "a\x1b[2J", Recoverable(9, 1))
    first = saved(tmp_path / "a.json", member, history="1")
    assert "a\\x1b[2J" in survivor(first).output
    (tmp_path / "bad.json").write_bytes(b"\xff")
    for other in (
        saved(tmp_path / "b.json", member, history="2"),
        saved(tmp_path / "c.json", member, cluster_id="c2"),
        tmp_path / "bad.json",
        tmp_path,
    ):
        done = survivor(first, other)
        assert done.exit_code != ExitCode.OK
        assert not done.stdout


@pytest.mark.parametrize(
    ("other", "has_diverged"),
    [((39, 6, 39), True), ((40, 4, 40), True), ((39, 5, 39), False), ((45, 4, 30), False)],
)
def test_diverged_logs_are_reported(tmp_path, other, has_diverged):
    best = Candidate("a1", "a", Recoverable(40, 5, 40))
    done = survivor(saved(tmp_path / "a.json", best, Candidate("b2", "b", Recoverable(*other))))
    assert ("continued separately" in plan_after(done.output)) == has_diverged


@pytest.mark.parametrize("other", [None, Recoverable(8, 2)], ids=["force", "rejoin"])
def test_the_survey_gives_no_advice_but_leads_to_the_plan(tmp_path, other):
    own = Candidate("a1", "a", Recoverable(9, 2), data_dir="/data")
    done = survivor(saved(tmp_path / "a b.json", own, Candidate("b2", "b", other)))
    assert (done.exit_code, "--min-index" in done.output) == (0, False)
    assert ("--min-index 9" if other else "--keep a") in plan_after(done.output)


def test_a_report_can_have_a_byte_order_mark(tmp_path):
    report = saved(tmp_path / "a.json", Candidate("a1", "a", Recoverable(9, 2)))
    expected = survivor(report, "-w", "json").output
    report.write_text(report.read_text(), "utf-8-sig")
    assert survivor(report, "-w", "json").output == expected


@pytest.mark.parametrize("has_quorum", [False, True])
def test_a_quorum_is_named_as_the_reason_for_choosing_nobody(tmp_path, has_quorum):
    found = Candidates("c1", (Candidate("b2", "b", Recoverable(9, 2)),), has_quorum=has_quorum)
    (tmp_path / "b.json").write_bytes(msgspec.json.encode(found))
    done = survivor(tmp_path / "b.json")
    assert ("still has a quorum" in done.output, done.exit_code) == (has_quorum, int(has_quorum))
