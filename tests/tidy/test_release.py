"""Tests the checks that keep an outdated wheel or a wrong tag from being published."""

import os
import shutil
import subprocess
import sys
import zipfile
from pathlib import Path

import pytest

from tests.wording import mentions
from tools.release.__main__ import check_architecture, portable_wheels
from tools.release.notes import notes
from tools.release.wheels import ROOT
from zetcd import __version__

PORTABLE = f"zetcd-{__version__}-cp315-cp315-manylinux_2_28_x86_64.whl"
#: The first 20 bytes of a library for x86-64.
ELF_HEADER = b"\x7fELF" + bytes(14) + b"\x3e\x00"


@pytest.fixture
def checkout(tmp_path: Path) -> Path:
    """Return a small checkout that has a current wheel with one library in dist/all."""
    files = ["pyproject.toml", "hatch_build.py", "README.md", "LICENSE", "docs/setup.md"]
    files += ["zetcd/__init__.py", "zetcd/gateway/console/icon.svg"]
    for name in (*files, "zetcd/gateway/etcd/proto/kv.proto"):
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, tmp_path / name)
    command = [sys.executable, "-m", "hatchling", "build", "-t", "wheel", "-d", "dist/all"]
    subprocess.run(command, cwd=tmp_path, env=os.environ | {"ZETCD_COMPILE": "0"}, check=True)
    wheel = next(tmp_path.glob("dist/all/*.whl")).rename(tmp_path / "dist/all" / PORTABLE)
    with zipfile.ZipFile(wheel, "a") as archive:
        archive.writestr("zetcd/compiled.so", ELF_HEADER)
    return tmp_path


@pytest.mark.slow
def test_a_wheel_with_an_old_console_and_manual_is_not_released(checkout):
    assert portable_wheels(checkout) == [checkout / "dist/all" / PORTABLE]
    (checkout / "docs/setup.md").write_text("# A newer page")
    (checkout / "zetcd/gateway/console/icon.svg").unlink()
    with pytest.raises(SystemExit) as raised:
        portable_wheels(checkout)
    assert mentions(str(raised.value), PORTABLE, "zetcd/docs/setup.md", "1 more")


@pytest.mark.slow
def test_a_wheel_that_was_built_with_other_flags_is_not_released(checkout, monkeypatch):
    monkeypatch.setenv("CFLAGS", "-fstack-protector-all")
    with pytest.raises(SystemExit, match="recipe"):
        portable_wheels(checkout)


def test_a_wheel_for_only_this_machine_is_not_released(tmp_path):
    wheel = tmp_path / "dist/all" / PORTABLE.replace("manylinux_2_28", "linux")
    wheel.parent.mkdir(parents=True)
    wheel.touch()
    with pytest.raises(SystemExit, match="manylinux"):
        portable_wheels(tmp_path)


def test_a_wheel_with_libraries_for_another_architecture_is_not_released(tmp_path):
    with zipfile.ZipFile(tmp_path / PORTABLE, "w") as archive:
        archive.writestr("zetcd/compiled.so", ELF_HEADER)
    check_architecture(tmp_path / PORTABLE, "x86_64")
    with pytest.raises(AssertionError, match="ELF"):
        check_architecture(tmp_path / PORTABLE, "aarch64")


def test_only_a_dated_version_is_published_and_only_under_its_own_tag():
    changelog = f"## [{__version__}] - 2027-01-02\n\n### Fixed\n\n## [0.1.0] - 2026-11-29\nOld\n"
    assert notes(f"v{__version__}", changelog) == "### Fixed"
    with pytest.raises(SystemExit, match=f"v{__version__}"):
        notes("v0.1.0", changelog)
    with pytest.raises(SystemExit, match="CHANGELOG"):
        notes(f"v{__version__}", changelog.replace("2027-01-02", "Unreleased"))
