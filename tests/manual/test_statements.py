"""Checks that the introductory docs are accurate: the README, examples and lists of missing features."""

from __future__ import annotations

import re
from pathlib import Path

import click
import pytest

from tests.bounded import run_bounded
from tests.manual.blocks import DOCS, RUNBOOKS, chapters
from zetcd import __version__
from zetcd.commands.zetcdctl.main import root

ROOT = Path(__file__).parents[2]
README = (ROOT / "README.md").read_text()
OPERATORS_PAGES = sorted({DOCS / page for page, _ in RUNBOOKS} | {DOCS / "own-authority.md"})


def test_the_readme_begins_with_clone_run_and_test() -> None:
    first = re.findall(r"```sh\n(.*?)```", README, re.DOTALL)[0]
    commands = [line.split()[:2] for line in first.splitlines()]
    assert commands == [["git", "clone"], ["cd", "zetcd"], ["make", "run"], ["make", "test"]]


def test_the_readme_names_this_version() -> None:
    assert f"This is version {__version__.rpartition('.')[0]}." in README


@pytest.mark.parametrize("page", [ROOT / "README.md", *OPERATORS_PAGES], ids=lambda page: page.name)
def test_pip_installs_into_virtual_environments_only(page: Path) -> None:
    """Debian does not allow pip to install packages outside a virtual environment."""
    text = page.read_text()
    # The administration pages assume the installation from setup.md.
    before = (DOCS / "setup.md").read_text() if page in OPERATORS_PAGES else ""
    environments = re.findall(r"python3\.15 -m venv (?:--clear )?(\S+)", before + text)
    pips = set(re.findall(r"(\S*pip3?) install", text))
    assert pips <= {f"{each}/bin/pip" for each in environments}


def test_make_run_takes_other_ports() -> None:
    command = ["make", "--dry-run", "run", "BASE_PORT=5000"]
    code, said = run_bounded(command, ROOT, 60, {"MAKEFLAGS": ""})
    assert code == 0, said
    assert re.search(r"zetcd local .*--base-port 5000 ", said)


def test_no_procedure_picks_output_apart() -> None:
    found = [blocks for page in OPERATORS_PAGES for blocks in chapters(page.read_text()).values()]
    scripts = [block.script for blocks in found for block in blocks]
    assert [each for each in scripts if re.search(r"\|\s*(grep|cut|sed|awk)\b", each)] == []


def test_the_manual_names_every_port_of_its_configuration() -> None:
    ports = set(re.findall(r":(\d{4})\b", (ROOT / "deploy/config.toml").read_text()))
    page = (DOCS / "operations.md").read_text()
    assert set(re.findall(r"^\| (\d{4}) \|", page, re.MULTILINE)) >= ports > set()


def test_the_commands_that_are_called_absent_are_those_that_are() -> None:
    def absent(group: click.Group, path: str = "") -> set[str]:
        found = set()
        context = click.Context(group)
        for name in group.list_commands(context):
            command = group.get_command(context, name)
            assert command is not None
            if isinstance(command, click.Group):
                found |= absent(command, f"{path}{name} ")
            elif command.short_help == "Not implemented yet":
                found.add(path + name)
        return found

    page = (ROOT / "docs/coding/zetcdctl.md").read_text()
    (line,) = re.findall(r"^(.*), the discovery flags", page, re.MULTILINE)
    assert set(re.findall(r"`(.+?)`", line)) == absent(root)


def test_the_code_map_names_every_package_and_module() -> None:
    page = (ROOT / "docs/architecture.md").read_text()
    section = page[page.index("## Code map") : page.index("## Deliberately absent")]
    names = [f"{each.parent.name}/" for each in (ROOT / "zetcd").glob("*/__init__.py")]
    names += [each.name for each in (ROOT / "zetcd").glob("[a-z]*.py")]
    assert [each for each in sorted(names) if f"`{each}`" not in section] == []
