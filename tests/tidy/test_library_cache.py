"""Builds a tiny package with the real build hook, and checks that the cache never gives a stale library."""

import os
import shutil
import subprocess
import sys
import sysconfig
import tempfile
from pathlib import Path

import pytest

from hatch_build import EXTENSION_FOLDER, EXTENSIONS, obstacle

ROOT = Path(__file__).parents[2]
pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

ONE = "    def one(self) -> int:\n        return 1\n"
TWO = "    def two(self) -> int:\n        return 2\n"
FILES = {
    **dict.fromkeys(("zetcd/__init__.py", "zetcd/low/__init__.py"), ""),
    **{f"{EXTENSION_FOLDER}/{name}": "" for each in EXTENSIONS.values() for name in each},
    "zetcd/plain.py": "from typing import Final\nLIMIT: Final = 10\n",
    "zetcd/low/numbers.py": f"class Numbers:\n{ONE}{TWO}",
    "zetcd/top.py": "from zetcd.low.numbers import Numbers\nfrom zetcd.plain import LIMIT\n"
    "def total() -> int:\n    return LIMIT + Numbers().one()\n",
    # This compiler records its calls, and skips the optimization to save time.
    "cc": '#!/bin/sh\necho "$@" >> calls\nexec cc "$@" -O0\n',
}
BUILD = """
import sys, pathlib, hatch_build
sources = ["zetcd/low/numbers.py", "zetcd/top.py"]
hatch_build.compile_modules(pathlib.Path.cwd(), pathlib.Path(sys.argv[1]), sources, ["zetcd", "zetcd/low"])
"""
BOTH = {"zetcd", "zetcd_low"}


@pytest.fixture
def checkout(tmp_path):
    if reason := obstacle():
        pytest.skip(reason)
    copied = ("hatch_build.py", "tools/release/library_cache.py")
    for name, text in (FILES | {each: (ROOT / each).read_text() for each in copied}).items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(text)
    (tmp_path / "cc").chmod(0o755)
    return tmp_path


def build(checkout, **variables):
    """Return the result of the compiled function, and the shared libraries that were compiled for it."""
    target, calls = Path(tempfile.mkdtemp(dir=checkout)), checkout / "calls"
    calls.write_text("")
    environment = {"PATH": os.environ["PATH"], "CC": str(checkout / "cc")}
    environment |= {"HOME": str(checkout / "home"), "ZETCD_LIBRARIES": "cache"} | variables
    subprocess.run([sys.executable, "-c", BUILD, target], cwd=checkout, env=environment, check=True)
    # Without their sources, the modules can only be imported from the libraries.
    compiled = shutil.ignore_patterns("top.py", "numbers.py")
    shutil.copytree(checkout / "zetcd", target / "lib/zetcd", ignore=compiled, dirs_exist_ok=True)
    command = [sys.executable, "-c", "from zetcd.top import total; print(total())"]
    total = subprocess.check_output(command, cwd=target / "lib", env=environment)
    return int(total), {each for each in BOTH if f"__native_{each}.o" in calls.read_text()}


def edit(path, old, new):
    """Change a file but not its time."""
    before = path.stat()
    path.write_text(path.read_text().replace(old, new))
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))


def test_a_library_is_compiled_again_exactly_when_its_inputs_change(checkout):
    assert build(checkout) == (11, BOTH)
    assert build(checkout) == (11, set())
    edit(checkout / "zetcd/plain.py", "10", "20")
    # Another clone has the same tools at a different path.
    (checkout / "elsewhere").symlink_to(sysconfig.get_path("platlib"))
    assert build(checkout, PYTHONPATH=str(checkout / "elsewhere")) == (21, {"zetcd"})
    # The order of methods is no part of a module's types, but callers depend on it.
    edit(checkout / "zetcd/low/numbers.py", ONE + TWO, TWO + ONE)
    assert build(checkout) == (21, BOTH)
    edit(checkout / "zetcd/low/numbers.py", "return 1", "return 3")
    assert build(checkout) == (23, {"zetcd_low"})
    assert build(checkout, CFLAGS="-fno-common") == (23, BOTH)
    edit(checkout / "cc", "-O0", "-O0 -fno-common")
    assert build(checkout) == (23, BOTH)
    for entry in checkout.glob("cache/*.so"):
        os.truncate(entry, 100)
    assert build(checkout) == (23, BOTH)


def test_a_build_that_names_no_cache_leaves_none(checkout):
    assert build(checkout, ZETCD_LIBRARIES="") == (11, BOTH)
    assert not any((checkout / each).exists() for each in ("cache", "home", ".mypy_cache"))


def test_a_source_that_is_written_during_the_build_fails_it(checkout, capfd):
    edit(checkout / "cc", "exec", "touch zetcd/plain.py; exec")
    with pytest.raises(subprocess.CalledProcessError):
        build(checkout)
    assert "plain.py" in capfd.readouterr().err
    assert not list(checkout.glob("cache/*.json"))


def test_a_cache_that_cannot_be_written_does_not_fail_the_build(checkout):
    assert build(checkout, ZETCD_LIBRARIES="cc/cache") == (11, BOTH)
