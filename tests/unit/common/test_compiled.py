"""Tests for the restrictions on compiled modules (see docs/internals/testing.md).

Use `make suite NAME=test-compiled` to test the compiled code itself.
"""

from __future__ import annotations

import fnmatch
import importlib
import os
import pkgutil
import re
import shutil
import subprocess
import sys
import tomllib
import zipfile
from collections.abc import Iterator
from pathlib import Path
from typing import get_type_hints

import msgspec
import pytest

import zetcd
from hatch_build import PROTO_FOLDER, chosen, generate
from tests.wording import mentions
from zetcd.common.compiled import is_compiled
from zetcd.runtime.sockets.calls import EXTENSION
from zetcd.runtime.sockets.pipes import DIRECT

ROOT = Path(__file__).parents[3]


def compiled_modules() -> set[str]:
    """Return the names of the modules that `make wheel` compiles."""
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())
    hook = project["tool"]["hatch"]["build"]["targets"]["wheel"]["hooks"]["custom"]
    sources = chosen(ROOT, hook["compile"], hook["compile-except"])
    return {source.removesuffix(".py").replace("/", ".") for source in sources}


def classes_of_zetcd() -> Iterator[type]:
    """Yield every class defined in the zetcd package."""
    for info in pkgutil.walk_packages(zetcd.__path__, "zetcd."):
        if info.name.endswith("__main__"):
            continue
        for each in vars(importlib.import_module(info.name)).values():
            if isinstance(each, type) and each.__module__ == info.name:
                yield each


def is_protocol(kind: type) -> bool:
    """Return whether a class is a protocol. Protocol classes are always interpreted."""
    return bool(getattr(kind, "_is_protocol", False))


@pytest.mark.slow
def test_no_interpreted_class_inherits_from_a_compiled_one() -> None:
    """Such a class can be defined, but it raises TypeError when it is first instantiated."""
    compiled = compiled_modules()
    assert "zetcd.core.raft.raft" in compiled
    wrong = {
        (each.__module__, each.__name__, base.__name__)
        for each in classes_of_zetcd()
        if each.__module__ not in compiled
        for base in each.__mro__[1:]
        if base.__module__ in compiled and not is_protocol(base)
    }
    assert not wrong


def test_fields_of_messages_in_compiled_modules_have_plain_types() -> None:
    """mypyc replaces annotations other than plain classes with `type`, so msgspec would accept any value."""
    compiled = compiled_modules()
    wrong = {
        (each.__module__, each.__name__, name)
        for each in classes_of_zetcd()
        if each.__module__ in compiled and issubclass(each, msgspec.Struct)
        for name in each.__annotations__
        if not isinstance(get_type_hints(each)[name], type)
    }
    assert not wrong


def test_the_modules_are_what_the_environment_says_that_they_are() -> None:
    """This prevents a test run that is meant for compiled modules from accidentally using the sources."""
    assert is_compiled() == (os.environ.get("ZETCD_IS_COMPILED", "0") == "1")
    assert (EXTENSION is not None) == (is_compiled() and os.environ.get("ZETCD_EXTENSION") != "0")
    assert (DIRECT is not None) == (EXTENSION is not None)


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    """Return a directory with a copy of the files needed to build a wheel."""
    folder = tmp_path / "checkout"
    shutil.copytree(ROOT / "zetcd", folder / "zetcd", ignore=shutil.ignore_patterns("__pycache__"))
    shutil.copytree(ROOT / "docs", folder / "docs")
    for name in ("pyproject.toml", "hatch_build.py", "README.md", "LICENSE"):
        shutil.copy(ROOT / name, folder)
    return folder


def build_wheel(folder: Path, **environment: str) -> subprocess.CompletedProcess[str]:
    """Build a wheel the way pip does, without a controlling terminal."""
    return subprocess.run(
        [sys.executable, "-c", "import hatchling.build as b; b.build_wheel('dist')"],
        cwd=folder,
        env=os.environ | {"ZETCD_COMPILE": ""} | environment,
        capture_output=True,
        text=True,
        check=False,
        start_new_session=True,
    )


@pytest.mark.slow
def test_without_a_compiler_the_wheel_has_the_sources_and_says_why(checkout: Path) -> None:
    built = build_wheel(checkout, CC="no-such-cc")
    assert built.returncode == 0, built.stderr
    assert "not compiled" in built.stderr
    assert mentions(built.stderr, "no-such-cc", "missing")
    (wheel,) = checkout.glob("dist/*-py3-none-any.whl")
    with zipfile.ZipFile(wheel) as archive:
        assert "zetcd/gateway/etcd/proto/rpc_pb2.py" in archive.namelist()
        assert "zetcd/docs/troubleshooting.md" in archive.namelist()
        pages = {f"zetcd/{each.relative_to(ROOT)}" for each in ROOT.glob("docs/**/*.md")}
        assert pages < set(archive.namelist())


@pytest.mark.slow
def test_a_wheel_that_must_be_compiled_is_not_built_without_a_compiler(checkout: Path) -> None:
    built = build_wheel(checkout, CC="no-such-cc", ZETCD_COMPILE="1")
    assert mentions(built.stderr, "ZETCD_COMPILE", "no-such-cc", "missing")
    assert not list(checkout.glob("dist/*"))


@pytest.mark.slow
@pytest.mark.timeout(600)
@pytest.mark.skipif(not shutil.which("cc"), reason="needs a C compiler")
def test_a_build_is_not_disturbed_by_another_in_the_same_checkout(checkout: Path) -> None:
    project = checkout / "pyproject.toml"
    few = 'compile = ["zetcd/common/varint.py", "zetcd/gateway/admission/leader_absence.py"]'
    project.write_text(
        re.sub(r"^compile = \[.*?^\]", few, project.read_text(), flags=re.MULTILINE | re.DOTALL)
    )
    compiler = checkout / "slow-cc"
    compiler.write_text(
        "#!/bin/sh -e\n"
        f"if mkdir other; then ZETCD_COMPILE=0 '{sys.executable}' -m hatchling build -t wheel -d other; fi\n"
        'exec cc "$@"\n'
    )
    compiler.chmod(0o755)
    built = build_wheel(checkout, CC=str(compiler), ZETCD_COMPILE="1")
    assert built.returncode == 0, built.stderr
    assert list(checkout.glob("other/*-py3-none-any.whl"))
    assert not (checkout / ".mypy_cache").exists()
    (wheel,) = checkout.glob("dist/*.whl")
    with zipfile.ZipFile(wheel) as archive:
        assert fnmatch.filter(archive.namelist(), "zetcd/common/varint.*.so")


def test_a_module_of_the_api_is_replaced_whole_and_only_if_it_differs(checkout: Path) -> None:
    current, outdated = (checkout / PROTO_FOLDER / f"{each}_pb2.py" for each in ("kv", "rpc"))
    wanted, written = outdated.read_text(), current.stat().st_mtime_ns
    outdated.write_text("outdated")
    with outdated.open() as importer:
        generate(checkout)
        assert importer.read() == "outdated"
    assert outdated.read_text() == wanted
    assert current.stat().st_mtime_ns == written


def test_a_pattern_that_matches_nothing_is_refused(tmp_path: Path) -> None:
    (tmp_path / "a.py").touch()
    (tmp_path / "b.py").touch()
    assert chosen(tmp_path, ["{a,b}.py"], ["b.py"]) == ["a.py"]
    with pytest.raises(RuntimeError, match=r"nothing matches c\.py"):
        chosen(tmp_path, ["*.py", "{a,c}.py"], [])
