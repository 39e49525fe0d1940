"""Tests that the imports, commands, flags and settings in the previous release's user pages still exist."""

import ast
import re
from dataclasses import fields
from functools import cache
from pkgutil import resolve_name

import click
import pytest

from tests.compatibility import released
from tests.compatibility.record import PREVIOUS_RELEASE, RELEASES
from tests.manual.commands import PROGRAMS
from zetcd.commands.etcd.flags import ACCEPTED
from zetcd.commands.zetcdutl.program import utl
from zetcd.config.rules import key_of
from zetcd.config.tree import SECTIONS, Config

pytestmark = pytest.mark.skipif(
    not released.is_in_history(RELEASES[PREVIOUS_RELEASE]), reason="needs the git history"
)
#: Commands and flags for which "Before you upgrade" gives a step.
REMOVED = ("zetcdctl downgrade enable --wait",)


@cache
def pages():
    paths = ("README.md", "docs/*.md", "clients/python/README.md", "examples")
    with released.open_archive(*paths, revision=RELEASES[PREVIOUS_RELEASE]) as archive:
        return {
            each.name: archive.extractfile(each).read().decode()
            for each in archive.getmembers()
            if each.name.endswith((".md", ".py")) and not each.name.startswith("docs/internals/")
        }


def sections(page):
    """Yield the heading and the text of each section of a reference page."""
    parts = re.split(r"(?m)^##+ (.+)$", pages()[f"docs/reference/{page}.md"])
    return zip(parts[1::2], parts[2::2], strict=True)


def first_cells(text):
    """Return the names that begin the rows of a table or the items of a list."""
    return " ".join(re.findall(r"(?m)^[|*] (`.+?`)(?: \||: )", text))


def exists(name):
    try:
        resolve_name(name)
    except ImportError, AttributeError:
        return False
    return True


def test_every_import_works():
    text = "\n".join(pages().values())
    names = set(
        re.findall(r"`(zetcd(?:\.(?:client|errors|messages|testing|curve_keys)\b[.\w]*))", text)
    )
    for line in re.findall(r"(?m)^ *(from zetcd\S* import (?:\([^)]*\)|.*)|import zetcd.*)", text):
        (node,) = ast.parse(line).body
        prefix = f"{node.module}." if isinstance(node, ast.ImportFrom) else ""
        names |= {prefix + each.name for each in node.names}
    assert {"zetcd.client.Client", "zetcd.curve_keys"} <= names
    assert sorted(each for each in names if not exists(each)) == []


def flags_of(path):
    """Return the flags of a command and of its groups, or None if there is no such command."""
    program, *words = path.split()
    commands = [utl.root if program == "zetcdutl" else PROGRAMS[program]]
    for word in words:
        commands.append(commands[-1].get_command(click.Context(commands[-1]), word))
        if commands[-1] is None:
            return None
    parameters = [each for command in commands for each in command.params]
    return {flag for each in parameters for flag in (*each.opts, *each.secondary_opts)}


@pytest.mark.parametrize("page", ["commands", "zetcdctl-commands"])
def test_every_command_has_its_flags(page):
    shown = {
        path: text
        for path, text in sections(page)
        if path.split()[0] in PROGRAMS and path not in REMOVED
    }
    assert len(shown) > 30
    assert [path for path in shown if flags_of(path) is None] == []
    missing = [
        f"{path} {flag}"
        for path, text in shown.items()
        for flag in re.findall(
            r"(?<![\w-])--?[a-z][\w-]*",
            first_cells(text) + " ".join(re.findall(r"\[Common options\].*", text)),
        )
        if flag not in flags_of(path) and f"{path} {flag}" not in REMOVED
    ]
    assert missing == []


def test_every_setting_exists():
    shown, known = set(), set()
    for heading, text in sections("configuration"):
        if heading == "The ten settings that matter":
            continue
        for section in re.findall(r"`\[(.+?)\]`", heading) or [""]:
            shown |= {(section, key) for key in re.findall(r"`([a-z0-9-]+)`", first_cells(text))}
    for section, kind in {"": Config, **SECTIONS}.items():
        known |= {(key_of(section), key_of(each.name)) for each in fields(kind)}
    assert {("", "data-dir"), ("snapshot", "port")} <= shown
    assert shown - known == set()


def test_every_supported_flag_of_etcd_is_accepted():
    texts = dict(sections("etcd-flags"))
    text = first_cells(texts["Supported, with differences"]) + texts["Supported as in etcd"]
    shown = set(re.findall(r"`([a-z0-9-]+)`", text))
    assert "initial-cluster" in shown
    assert shown - ACCEPTED.keys() == set()
