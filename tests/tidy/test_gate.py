"""Tests the release's gate in a small repository with its own suites."""

import os
import re
import shutil
import subprocess
import sys
from collections import Counter
from pathlib import Path

import psutil
import pytest

from tests.robustness.__main__ import totals_of
from tests.robustness.round import Report, Verdict
from tests.skips import ALLOWED
from tests.waiting import wait_until
from tools.suites import attempt, catalog, gate, inputs, lanes
from tools.suites.long import Suite
from tools.suites.verdicts import FAILED, NOT_RUN, PASSED, judge

GOOD, FLAKY, HANGS = Suite("good", 1, "COUNT=3"), Suite("flaky", 1), Suite("hangs", 1)
MAKEFILE = """
suite: $(NAME)
good: ; @echo good $(COUNT) $(SEED) >>ran; echo left out: a_story
flaky: ; @echo flaky >>ran; test -e mended
left right: ; @readlink /proc/self/ns/net >$@.net; until test -e left.net -a -e right.net; do sleep 0.05; done
edits: ; @echo >>Makefile
hangs: ; @trap 'touch tidied' INT; setsid sleep 600 & sh -c "echo $$! >pid; exec sleep 600"
"""


def rounds(**counts):
    """Return the last line of `make suite NAME=robustness`, as the suite itself writes it."""
    verdicts = (Verdict[name] for name in Counter(counts).elements())
    return totals_of([Report(1, "a fault", 1, each) for each in verdicts])


def commit(others=""):
    for command in (
        "init -q",
        f"add Makefile {others}",
        "-c user.name=a -c user.email=a@b commit -qm a",
    ):
        subprocess.run(["git", *command.split()], check=True)


@pytest.fixture
def _repository(tmp_path, monkeypatch):
    if os.geteuid() or not shutil.which("slirp4netns"):
        pytest.skip("the gate needs root and slirp4netns")
    variables = {"PATH": os.environ["PATH"], "PYTHONPATH": str(Path(__file__).parents[2])}
    for name in os.environ:
        monkeypatch.delenv(name)
    for name, value in (variables | {"SEED": "9"}).items():
        monkeypatch.setenv(name, value)
    monkeypatch.chdir(tmp_path)
    Path("Makefile").write_text(MAKEFILE)
    commit()


@pytest.mark.parametrize(
    ("code", "log", "verdict"),
    [
        (0, f"SKIPPED [1] a.py:1: {ALLOWED[0]}\n== 2 passed, 1 skipped in 1.00s ==", PASSED),
        (0, f"SKIPPED [1] a.py:1: {ALLOWED[0]}\n== 1 skipped in 61.00s (0:01:01) ==", NOT_RUN),
        (0, "SKIPPED [1] a.py:1: needs Go\n== 2 passed, 1 skipped in 1.00s ==", NOT_RUN),
        (0, "== 5 deselected in 1.00s ==", NOT_RUN),
        (0, rounds(PASSED=0, VOID=2), NOT_RUN),
        (0, rounds(PASSED=1, VOID=24), NOT_RUN),
        (0, rounds(PASSED=12, VOID=12), NOT_RUN),
        (0, rounds(PASSED=13, VOID=12), PASSED),
        (0, rounds(PASSED=9, NOT_AVAILABLE=1), NOT_RUN),
        (0, rounds(PASSED=10, VOID=1), PASSED),
        (2, "needs root\nmake: *** [Makefile:9: suite] Error 2", NOT_RUN),
        (2, "a cell is worse\nmake: *** [Makefile:9: suite] Error 1", FAILED),
        (2, "== 1 error in 1.00s ==\nmake: *** [Makefile:9: suite] Error 2", FAILED),
    ],
)
def test_an_exit_code_alone_passes_nothing(code, log, verdict):
    assert judge(code, log)[0] == verdict


@pytest.mark.slow
@pytest.mark.usefixtures("_repository")
def test_results_are_kept_for_the_code_that_they_were_run_on(capsys):
    parts = (FLAKY, GOOD)
    assert gate.main([], parts) == 1
    Path("mended").touch()
    assert gate.main([], parts) == 1
    assert gate.main(["flaky"], parts) == 0
    printed = capsys.readouterr().out
    assert "FAILED before" in printed
    assert "good left out these tests, which later releases run:\n  a_story\n" in printed
    assert gate.main([], (*parts, Suite("other", 1, needs=("no-such-program",)))) == 1
    Path("CHANGELOG.md").touch()
    commit("CHANGELOG.md")
    assert gate.main([], parts) == 0
    Path("Makefile").write_text(MAKEFILE + "\n")
    assert gate.main(["--show"], parts) == 1
    commit()
    assert gate.main(["flaky"], parts) == 1
    assert "passed before Makefile changed" in capsys.readouterr().out
    assert gate.main(["--accept", "HEAD~2"], parts) == 0
    assert Counter(Path("ran").read_text().splitlines()) == {"flaky": 3, "good 3": 1}
    with pytest.raises(SystemExit, match="does not count"):
        gate.main([], [Suite("edits", 1)])


@pytest.mark.slow
@pytest.mark.usefixtures("_repository")
def test_a_part_is_cleaned_up_and_has_no_result_if_the_gate_is_killed():
    script = f"from tools.suites.gate import *; sys.exit(main([], [{HANGS}]))"
    with subprocess.Popen([sys.executable, "-c", script]) as running:
        wait_until(lambda: Path("pid").exists() and Path("pid").read_text(), "the part")
        stray = psutil.Process(int(Path("pid").read_text()))
        running.kill()
    wait_until(lambda: not stray.is_running(), "the end of a process in another session")
    assert Path("tidied").exists()
    assert gate.Gate([HANGS], []).latest(HANGS) is None


@pytest.mark.slow
@pytest.mark.usefixtures("_repository")
def test_a_part_fails_when_its_time_is_up(monkeypatch, capsys):
    monkeypatch.setattr(attempt, "_PREPARATION_MINUTES", 0)
    assert gate.main([], [HANGS._replace(minutes=0.005)]) == 1
    assert "its limit is 0.015 min" in capsys.readouterr().out


@pytest.mark.slow
@pytest.mark.usefixtures("_repository")
def test_two_parts_run_at_once_in_networks_of_their_own():
    assert gate.main([], [Suite("left", 1), Suite("right", 1)]) == 0
    networks = {Path(f"{each}.net").read_text().strip() for each in ("left", "right")}
    assert len(networks - {str(Path("/proc/self/ns/net").readlink())}) == 2


def test_the_lanes_take_the_shortest_and_the_longest_part_that_can_share_the_machine():
    alone = Suite("alone", 9, is_alone=True)
    short, middle, long = (
        Suite("a", 1, needs=("npm",)),
        Suite("b", 2),
        Suite("c", 4, needs=("npm",)),
    )
    parts = [alone, long, middle, short]
    assert dict(lanes.starts(parts, {})) == {"short": short, "long": middle}
    assert dict(lanes.starts([alone], {"short": short})) == {}
    assert dict(lanes.starts([short], {"long": alone})) == {}
    assert lanes.minutes(parts) == 1 + 4 + 9


@pytest.mark.parametrize(
    ("path", "affected", "spared"),
    [
        ("zetcd/errors.py", {each.name.partition(":")[0] for each in gate.PARTS}, set()),
        ("tests/integration/a_new_helper.py", {"sim", "damage", "test-s3"}, set()),
        ("CHANGELOG.md", {"test-overlapping"}, {"sim", "test-setup", "test-kubernetes"}),
        ("docs/setup.md", {"test-setup", "test-vm", "disasters"}, {"sim", "compare"}),
        ("charts/zetcd/values.yaml", {"test-kubernetes"}, {"test-setup", "compare"}),
        ("tests/manual/test_drills.py", {"test-recovery", "mutants"}, {"test-s3", "disasters"}),
        ("tests/integration/etcd_api/test_passwords.py", {"test-races", "clients"}, {"compare"}),
    ],
)
def test_a_change_voids_only_the_results_that_depend_on_it(path, affected, spared):
    assert {each for each in affected | spared if inputs.affects(path, each)} == affected


def test_only_the_suites_that_own_a_directory_import_from_it():
    assert {each for users in inputs.USERS.values() for each in users} <= set(catalog.SUITES)
    root = Path(__file__).parents[2]
    owned = [each.split("/")[1] for each in inputs.USERS if re.fullmatch(r"tests/\w+/", each)]
    imports = re.compile(rf"(?m)^ *(?:from|import) tests\.({'|'.join(owned)})\b")
    for file in root.glob("tests/**/*.py"):
        assert set(imports.findall(file.read_text())) <= {file.relative_to(root).parts[1]}, file
