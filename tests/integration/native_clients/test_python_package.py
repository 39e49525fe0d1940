"""Checks that the ``clients/python`` wheel works alone and can be installed alongside the server."""

from __future__ import annotations

import importlib.util
import os
import re
import subprocess
import sys
import tomllib
import venv
import zipfile
from pathlib import Path

import pytest

import zetcd

ROOT = Path(__file__).parents[3]
PROJECT = ROOT / "clients/python"
#: A script that prints which distribution provides the client, if any.
WHOSE = """
import importlib.util
try:
    from zetcd.client import Client
except ModuleNotFoundError:
    print("nobody")
else:
    print("server" if importlib.util.find_spec("zetcd.supervisor") else "client")
"""

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]


def run(*command, cwd, **variables):
    inherited = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
    done = subprocess.run(
        command, cwd=cwd, env=inherited | variables, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout[-4000:] + done.stderr[-4000:]
    return done.stdout.strip()


def build(project, target, folder):
    command = [sys.executable, "-m", "hatchling", "build", "-t", target, "-d", folder]
    run(*command, cwd=project, ZETCD_COMPILE="0")
    return next(folder.iterdir())


class Environment:
    """A new virtual environment that contains only the client's dependencies."""

    def __init__(self, folder):
        self.folder, self.python = folder, folder / "bin/python"
        venv.create(folder, symlinks=True)
        self.packages = next(folder.glob("lib/*/site-packages"))
        for name in ("msgspec", "zmq"):
            package = Path(importlib.util.find_spec(name).origin).parent
            (self.packages / name).symlink_to(package)

    def pip(self, *words):
        options = ["--python", self.python, "--disable-pip-version-check"]
        run(sys.executable, "-m", "pip", *options, *words, cwd=self.folder)

    def install(self, wheel, *options):
        self.pip("install", "--no-index", "--no-deps", "--no-compile", wheel, *options)

    def run(self, program, **variables):
        return run(self.python, "-Pc", program, cwd=self.folder, **variables)


@pytest.fixture(scope="module")
def wheels(tmp_path_factory):
    return {
        "client": build(PROJECT, "wheel", tmp_path_factory.mktemp("client")),
        "server": build(ROOT, "wheel", tmp_path_factory.mktemp("server")),
    }


@pytest.fixture
def environment(tmp_path):
    return Environment(tmp_path / "venv")


def names_in(wheel):
    with zipfile.ZipFile(wheel) as archive:
        return set(archive.namelist())


def test_the_client_alone_imports_all_its_modules_and_runs_the_example(
    environment, wheels, granted
):
    _, credentials = granted
    (environment.folder / "shop").symlink_to(credentials)
    environment.install(wheels["client"])
    assert wheels["client"].name == f"zetcd_client-{zetcd.__version__}-py3-none-any.whl"
    imported = environment.run(
        "import importlib, pkgutil, zetcd\n"
        "for each in pkgutil.walk_packages(zetcd.__path__, 'zetcd.'):\n"
        "    print(importlib.import_module(each.name).__name__)"
    ).split()
    assert {"zetcd.client.async_lock", "zetcd.client.grpc.transport"} <= set(imported)
    assert not {"zetcd.core.raft", "zetcd.core.mvcc", "zetcd.actors", "zetcd.runtime"} & set(
        imported
    )
    example = re.findall(r"```python\n(.*?)```", (PROJECT / "README.md").read_text(), re.DOTALL)[0]
    assert environment.run(example) == "hello"


@pytest.mark.parametrize("order", [("client", "server"), ("server", "client")], ids="-".join)
def test_both_are_installed_and_removed_in_any_order(environment, wheels, order):
    assert not names_in(wheels["client"]) & names_in(wheels["server"])
    first, second = order
    environment.install(wheels[first])
    assert environment.run(WHOSE) == first
    environment.install(wheels[second])
    assert environment.run(WHOSE) == "server"
    for name, left in ((first, second), (second, "nobody")):
        environment.pip("uninstall", "--yes", {"client": "zetcd-client", "server": "zetcd"}[name])
        assert environment.run(WHOSE) == left


def test_a_client_in_a_plain_folder_works_and_does_not_hide_the_server(
    environment, wheels, tmp_path
):
    folder = str(tmp_path / "vendored")
    environment.install(wheels["client"], "--target", folder)
    assert environment.run(WHOSE, PYTHONPATH=folder) == "client"
    environment.install(wheels["server"])
    assert environment.run(WHOSE, PYTHONPATH=folder) == "server"


def test_a_client_does_not_hide_a_server_that_comes_later_on_the_path(
    environment, wheels, tmp_path
):
    environment.install(wheels["client"])
    environment.install(wheels["server"], "--target", tmp_path / "system")
    (environment.packages / "zz_system.pth").write_text(f"{tmp_path / 'system'}\n")
    assert environment.run(WHOSE) == "server"


def test_editors_find_the_client_without_running_its_code(environment, wheels):
    """They search the import path, with the folders of ``.pth`` files, and stop at the first match."""
    environment.install(wheels["client"])
    found = environment.run(
        "from importlib.machinery import PathFinder\n"
        "package = PathFinder.find_spec('zetcd')\n"
        "print(PathFinder.find_spec('client', package.submodule_search_locations).origin)"
    )
    assert found == str(environment.packages / "_zetcd_client/zetcd/client/__init__.py")


def test_the_source_distribution_builds_the_same_wheel(wheels, tmp_path):
    run("tar", "xzf", build(PROJECT, "sdist", tmp_path / "sdist"), cwd=tmp_path)
    rebuilt = build(next(tmp_path.glob("zetcd_client-*")), "wheel", tmp_path / "wheel")
    assert names_in(rebuilt) == names_in(wheels["client"])


def test_the_client_asks_for_the_versions_that_the_server_is_tested_with():
    client, server = (
        tomllib.loads((each / "pyproject.toml").read_text())["project"] for each in (PROJECT, ROOT)
    )
    assert set(client["dependencies"]) <= set(server["dependencies"])
    assert client["requires-python"] == server["requires-python"]
