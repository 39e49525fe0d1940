"""Tests that child interpreters find zetcd, and nothing else in the current directory."""

import os
import re
from pathlib import Path

import zetcd
from zetcd.runtime.processes.import_path import child_environment

ROOT = Path(__file__).parents[4]


def test_the_current_directory_stays_only_if_zetcd_came_from_it(tmp_path, monkeypatch):
    for folder, is_kept in ((tmp_path, False), (Path(zetcd.__file__).parents[1], True)):
        monkeypatch.chdir(folder)
        monkeypatch.syspath_prepend(folder)
        assert (str(folder) in child_environment()["PYTHONPATH"].split(os.pathsep)) == is_kept


def test_no_interpreter_is_started_with_an_unsafe_path():
    unsafe = re.compile(rb'(sys\.executable|python3?)[",\s]+-[cm]\b(?![",\s]+(pip|venv))')
    files = [*ROOT.glob("zetcd/**/*.py"), *ROOT.glob("deploy/**/*"), *ROOT.glob("charts/**/*")]
    shipped = [each for each in files if each.is_file() and each.name != "Containerfile"]
    assert shipped
    # Text in backticks is documentation.
    assert not [e for e in shipped if unsafe.search(re.sub(rb"`python", b"", e.read_bytes()))]
