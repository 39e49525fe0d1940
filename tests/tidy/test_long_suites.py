"""Tests that the Makefile and the programs in tools/suites agree, and `make test-long`."""

import json
import os
import pkgutil
import re
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import pytest

from tools.suites import catalog, commands, gate

ROOT = Path(__file__).parents[2]
#: Exclude the variables of the make or the workflow that runs this test.
ENVIRONMENT = {"PATH": os.environ["PATH"]}
MAKEFILE = (ROOT / "Makefile").read_text()
TARGETS = set(re.findall(r"(?m)^([a-z0-9-]+):", MAKEFILE))


def run(*command, folder=ROOT, **variables):
    options = {"cwd": folder, "env": ENVIRONMENT | variables, "capture_output": True, "text": True}
    return subprocess.run(command, check=False, **options)


def listed(text):
    return re.findall(r"(?m)^  ([\w-]+) ", text)


def make_commands(line):
    """Return the targets that a line names: as code, with a variable, or as all of a command."""
    target = r"make (suite NAME=[\w-]+|[a-z][a-z0-9-]*)(?![\w-])"
    patterns = (
        rf"`{target}",
        rf"\b{target}(?= [A-Z_]+=(?<!NAME=))",
        rf"(?:^\s*|: |\$\(|=\S+ |use ){target}(?=\s*(?:$|#|[\",)]|\d?>))",
        r"\bmake (suite NAME=[\w-]+)",
    )
    found = {x.start(1): x[1] for each in patterns for x in re.finditer(each, line)}
    return [found[each] for each in sorted(found)]


def test_the_nightly_matrix_lists_suites_and_includes_the_simulator():
    suites = json.loads(run(sys.executable, "-S", "-m", "tools.suites.long", "--list").stdout)
    assert {each.partition(":")[0] for each in suites} <= set(catalog.SUITES)
    assert {"sim", "sim:REPAIR=1", "test-overlapping"} <= set(suites)


def test_make_alone_lists_every_target_and_there_are_at_most_thirty():
    assert {"help", *listed(run("make").stdout)} == TARGETS
    assert len(TARGETS) <= 30


@pytest.mark.parametrize(("words", "code"), [((), 0), (("NAME=damages",), 2)])
def test_without_a_known_name_make_lists_the_suites_and_their_options(words, code):
    done = run("make", "suite", *words, NAME="a-host")
    assert done.returncode == code
    assert listed(done.stdout) == list(catalog.SUITES)
    assert "STORY=removal" in done.stdout
    assert ("no suite damages" in done.stderr) == bool(code)


@pytest.mark.parametrize("words", [("suite", "NAME=protocol"), ("protocol",)])
def test_make_builds_the_wheel_before_a_suite_unless_the_sources_are_selected(words):
    *before, last = run("make", "--dry-run", *words).stdout.splitlines()
    assert before[-1].startswith("tools/wheel.sh")
    assert last.endswith("tools.suites.commands 'protocol'")
    assert "wheel.sh" not in run("make", "--dry-run", *words, "ZETCD_COMPILE=0").stdout


def test_every_make_command_that_a_file_mentions_exists():
    """The changelog is exempt, because it describes earlier releases."""
    exempt = (
        ":!CHANGELOG.md",
        ":!tests/testdata/released",
        f":!{Path(__file__).relative_to(ROOT)}",
    )
    found = run("git", "grep", "-nI", "-E", r"\bmake [a-z]", "--", ".", *exempt)
    if found.returncode:
        pytest.skip("needs a Git checkout")
    lines = [each.split(":", 2) for each in found.stdout.splitlines()]
    mentions = [(file, number, x) for file, number, text in lines for x in make_commands(text)]
    assert len(mentions) > 100
    known = TARGETS | {f"suite NAME={name}" for name in (*catalog.SUITES, "name")}
    assert [each for each in mentions if each[2] not in known] == []


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("Run `make gone`, or `make suite NAME=lost SEED=1`.", ["gone", "suite NAME=lost"]),
        ("make gone     # in a block", ["gone"]),
        ('print(f"replay: make gone SEED={seed}")', ["gone"]),
        ('reason="needs a server: make gone"', ["gone"]),
        ("VERSION=3.5 make gone", ["gone"]),
        ("      - run: make gone", ["gone"]),
        ('"make sure that it runs, or make room"', []),
    ],
)
def test_commands_are_told_from_prose(line, expected):
    assert make_commands(line) == expected


def test_each_suite_has_prerequisites_and_commands_whose_modules_exist():
    assert sorted(catalog.SUITES) == sorted(commands.scripts())
    needed = {x for each in catalog.SUITES.values() for x in each.prerequisites.split()}
    assert needed <= set(re.findall(r"(?m)^(\w+) *:=", MAKEFILE))
    modules = re.findall(r"(?:-m|tests\.crashes) (?=(\w+\.[\w.]+))", str(commands.scripts()))
    assert "tests.robustness.damage" in modules
    assert [each for each in modules if not find_spec(each)] == []


@pytest.mark.slow
def test_the_gate_sets_known_variables_and_finds_the_function_of_each_need():
    for part in gate.PARTS:
        assert set(re.findall(r"(\w+)=", part.name + " " + part.size)) <= set(commands.VARIABLES)
        assert all(callable(pkgutil.resolve_name(each)) for each in part.needs if ":" in each)


@pytest.mark.parametrize(("variable", "count"), [("FIRST_SEED", 200), ("SEED", 1)])
def test_a_first_seed_keeps_the_length_of_a_suite(variable, count):
    done = run(sys.executable, "-m", commands.__name__, "--show", "damage", **{variable: "700"})
    assert done.stdout.endswith(f"--seed 700 --count {count}\n")


def test_a_failure_stops_no_other_suite_and_prints_its_replay(tmp_path):
    (tmp_path / "Makefile").write_text(
        "suite: $(NAME)\nbad:\n\t@false\ngood:\n\t@echo $(FIRST_SEED) > ran\n"
    )
    summary = tmp_path / "summary"
    command = (sys.executable, "-m", "tools.suites.long", "--date=2027-01-02", "bad:MILD=1", "good")
    done = run(*command, folder=tmp_path, GITHUB_STEP_SUMMARY=str(summary), PYTHONPATH=str(ROOT))
    assert done.returncode == 1
    assert (tmp_path / "ran").read_text() == "27010200000\n"
    for text in (done.stdout, summary.read_text()):
        assert text.endswith("\n\n    make suite NAME=bad MILD=1 FIRST_SEED=27010200000\n")


def test_ci_installs_the_tools_that_build_the_c_client():
    script = (ROOT / "clients/c/conformance").read_text()
    tools = re.search(r"for tool in (.+); do", script)[1].replace(" cc ", " build-essential ")
    assert set(tools.split()) <= set((ROOT / ".ci/install").read_text().split())
