"""Tests the command that measures every published figure, with small programs as its parts."""

import json

import pytest

from bench.experiments.release import PARTS, measure, run_directory, unfinished
from bench.guard import ROOT, interruptible

PART = """
import os, signal, sys
from bench.report.publishing import save_table

name, ending = sys.argv[1:]
save_table(name, "part", "" if ending == "empty" else "table")
if ending == "interrupted":
    os.kill(os.getppid(), signal.SIGTERM)
    signal.pause()
sys.exit(ending == "failed")
"""


@pytest.fixture
def run(tmp_path, monkeypatch):
    (tmp_path / "part.py").write_text(PART)
    monkeypatch.setenv("PYTHONPATH", f"{tmp_path}:{ROOT}")
    return tmp_path / "run"


def test_a_part_without_results_stays_unfinished_and_stops_no_other(run):
    parts = {"a": "part a failed", "b": "part b empty", "c": "part c passed"}
    assert measure(parts, run, "") == ["a", "b"]
    assert list(unfinished({"c": "part c changed"}, run)) == ["c"]


def test_a_run_resumes_with_the_part_that_was_interrupted(run):
    parts = {"a": "part a passed", "b": "part b interrupted", "c": "part c passed"}
    with pytest.raises(KeyboardInterrupt), interruptible():
        measure(parts, run, "")
    assert list(unfinished(parts, run)) == ["b", "c"]


def test_only_a_change_of_the_sources_begins_a_new_run(tmp_path):
    (tmp_path / "zetcd").mkdir()
    first = run_directory(tmp_path)
    (tmp_path / "zetcd/raft.pyc").write_text("bytecode")
    assert run_directory(tmp_path) == first
    (tmp_path / "zetcd/raft.py").write_text("source")
    assert run_directory(tmp_path) != first


def test_the_parts_are_exactly_the_published_commands():
    files = (ROOT / "bench/results").glob("*/summary.json")
    published = {file.parent.name: json.loads(file.read_text())["command"] for file in files}
    assert published.keys() == PARTS.keys()
    for name, command in PARTS.items():
        before, _, after = f"python -m {command}".partition("{apiserver}")
        assert published[name].startswith(before)
        assert published[name].endswith(after)
