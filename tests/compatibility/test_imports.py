"""Tests that everything that could be imported from 0.4.0 or a later release can still be imported."""

from __future__ import annotations

import ast
import pickle
import subprocess
import sys
from functools import cache
from importlib import import_module
from importlib.util import module_from_spec
from pathlib import Path

import pytest

from bench import experiments
from tests.compatibility import released
from tests.compatibility.record import OLDER_FORMATS, RELEASES
from zetcd import __version__
from zetcd.compat.alias import split_spec
from zetcd.compat.imports import current_name

pytestmark = pytest.mark.skipif(not released.is_in_history(), reason="needs the git history")

#: The public modules listed in docs/coding/python-modules.md.
PUBLIC = ("zetcd.client", "zetcd.messages", "zetcd.errors", "zetcd.curve_keys")
#: Internal names that were removed in 0.5.0 along with the feature they implemented. No name may be added.
DELETED = Path(__file__).parents[1] / "testdata/released/deleted-names.txt"


@cache
def released_names():
    """Map each released module to the names that it defined or listed in ``__all__``."""
    found = {}
    for release in RELEASES.keys() - OLDER_FORMATS:
        for module, names in names_of(release).items():
            found.setdefault(module, set()).update(names)
    return found


def names_of(release):
    with released.open_archive("zetcd", revision=RELEASES[release]) as archive:
        return {
            each.name.removesuffix(".py").removesuffix("/__init__").replace("/", "."): sorted(
                set(names_in(ast.parse(archive.extractfile(each).read())))
            )
            for each in archive.getmembers()
            if each.name.endswith(".py") and not each.name.endswith("__main__.py")
        }


def names_in(tree):
    for node in tree.body:
        match node:
            case ast.Assign(targets=[ast.Name("__all__")]):
                yield from (
                    each.value for each in node.value.elts if isinstance(each, ast.Constant)
                )
            case (
                ast.ClassDef(name)
                | ast.FunctionDef(name)
                | ast.AsyncFunctionDef(name)
                | ast.AnnAssign(ast.Name(name))
            ) if not name.startswith("_"):
                yield name
            case ast.Assign(targets):
                parts = (part for each in targets for part in getattr(each, "elts", [each]))
                names = (each.id for each in parts if isinstance(each, ast.Name))
                yield from (each for each in names if not each.startswith("_"))


def test_every_old_path_gives_todays_module():
    assert len(released_names()) > 700
    for name in released_names():
        module = import_module(name)
        assert module is import_module(current_name(name))
        assert module.__spec__.name == current_name(name)


def test_every_name_is_still_in_its_module():
    missing = sorted(
        f"{module}.{name}"
        for module, names in released_names().items()
        for name in names
        if not hasattr(import_module(module), name)
    )
    assert missing == DELETED.read_text().split(), "add the name to SPLIT or RENAMED"
    assert [each for each in missing if each.startswith(PUBLIC)] == []


def test_the_list_of_deleted_names_has_not_grown():
    path = f"tests/testdata/released/{DELETED.name}"
    with released.open_archive(path, revision=RELEASES["0.5.0"]) as archive:
        assert set(DELETED.read_bytes().split()) <= set(archive.extractfile(path).read().split())


def test_split_spec_gives_a_module_the_names_of_its_heirs(tmp_path, monkeypatch):
    (tmp_path / "emptied.py").touch()
    spec = split_spec("emptied", [str(tmp_path)], ["pathlib"])
    monkeypatch.setitem(sys.modules, "emptied", module := module_from_spec(spec))
    spec.loader.exec_module(module)
    assert module.Path is Path


@pytest.mark.parametrize("release", list(RELEASES)[2:])
def test_every_released_benchmark_command_still_exists(release):
    with released.open_archive("bench/experiments", revision=RELEASES[release]) as archive:
        names = {Path(each).stem for each in archive.getnames() if each.endswith(".py")}
    assert names - {"__init__"} <= set(experiments.summaries())


@pytest.mark.parametrize(
    "program",
    [
        "import zetcd.raft.log; zetcd.raft.log.RaftLog",
        "from zetcd import version, mvcc",
        "import zetcd.actors.raft_actor; from zetcd.raft.recovery import Answers",
        "from zetcd.messages.raft import Life, LogIdentity; assert Life is LogIdentity",
        "from zetcd.membership import cutover",
        "from zetcd.health import text",
        "from zetcd.gateway.service import RequestPipeline, Service",
        "from zetcd.actors.apply import answers; answers.Answers",
        "from zetcd.ctl import go_text",
        "from zetcd.commands.utl import main; assert callable(main)",
    ],
)
def test_each_form_of_import_works_in_a_new_process(program):
    assert subprocess.run([sys.executable, "-Werror", "-c", program], check=False).returncode == 0


def test_an_old_path_runs_as_a_program():
    command = [sys.executable, "-m", "zetcd.ctl.main", "version"]
    assert __version__ in subprocess.check_output(command, text=True)


def test_a_pickle_may_name_an_old_path():
    assert pickle.loads(b"czetcd.keys.curve\nKeyPair\n.").__module__ == "zetcd.common.keys.curve"


def test_a_module_that_never_existed_is_not_found():
    with pytest.raises(ModuleNotFoundError):
        import_module("zetcd.raft.nothing")


def test_finding_an_old_path_imports_nothing():
    """A finder runs with the global import lock held, so an import inside it could deadlock with another thread."""
    program = """
import sys, zetcd
before = set(sys.modules)
for name in ("zetcd.compactor", "zetcd.bolt"):
    assert sys.meta_path[0].find_spec(name)
assert set(sys.modules) == before
"""
    subprocess.run([sys.executable, "-c", program], check=True)


def test_threads_may_import_old_paths_at_once():
    program = """
import zetcd
from concurrent.futures import ThreadPoolExecutor
lines = ["from zetcd.name_lookup import look_up", "import zetcd.mvcc", "import zetcd.compactor"] * 3
with ThreadPoolExecutor(len(lines)) as threads:
    list(threads.map(lambda line: exec(line, {}), lines))
"""
    subprocess.run([sys.executable, "-Werror", "-c", program], check=True)
