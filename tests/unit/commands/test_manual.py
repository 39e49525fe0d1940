"""Tests for the installed manual and the messages that refer to it."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import pytest
from click.testing import CliRunner

from tests.manual.commands import texts_of
from zetcd.commands.main import main
from zetcd.commands.manual import pages, sections

ROOT = Path(__file__).parents[3]
SOURCES = [
    each
    for pattern in ("zetcd/**/*.py", "zetcd/**/*.js", "charts/**/*", "deploy/**/*")
    for each in ROOT.glob(pattern)
    if each.is_file() and each.suffix != ".pyc"
]
REFERENCE = re.compile(r"""(?:["']([A-Z][\w ,-]+)\\?["'] in:? )?`?zetcd manual ([a-z-]+)""")


def manual(*arguments):
    return CliRunner().invoke(main, ["manual", *arguments])


def test_a_section_includes_its_subsections_and_shell_comments():
    first = "## One\n```sh\n# comment\n```\n### Part\ntext\n"
    found = sections(f"# Page\n{first}## Two\n")
    assert (list(found), found["One"]) == (["Page", "One", "Part", "Two"], first)


def test_pages_are_listed_and_shown():
    assert "troubleshooting" in manual().output
    assert manual("troubleshooting.md", "a full store").output.startswith("## A full store\n")
    refused = manual("../pyproject.toml")
    assert (refused.exit_code, "troubleshooting" in refused.output) == (2, True)


@pytest.mark.parametrize(
    ("asked", "page", "section"),
    [
        (["store-in-memory", "The budget"], "operations", "The store in memory"),
        (["limits"], "users-and-roles", "Limits"),
        (["security.md"], "setup", "Security"),
        (["etcd-http"], "etcd-compatibility", "HTTP"),
        (["earlier-releases"], "upgrade", "Steps for earlier releases"),
        (["operations", "full stores"], "troubleshooting", "A full store"),
    ],
)
def test_an_unknown_name_leads_to_the_sections_with_similar_titles(asked, page, section):
    refused = manual(*asked)
    suggested = re.findall(r"(?m)^  zetcd manual (.+)$", refused.output)
    assert refused.exit_code == 2
    assert [page, section] in map(shlex.split, suggested)


@pytest.mark.parametrize("name", ["", "a-purple-giraffe"])
def test_nothing_is_suggested_for_an_unrelated_name(name):
    refused = manual(name)
    assert (refused.exit_code, "similar" in refused.output) == (2, False)


def test_the_pages_of_all_folders_are_listed_under_unique_names():
    listed = [line.split()[0] for line in manual().output.splitlines()]
    assert sorted(listed) == sorted(each.stem for each in ROOT.glob("docs/**/[a-z]*.md"))
    assert manual("internals/testing.md").output.startswith("# Testing\n")


@pytest.mark.slow
def test_every_section_that_a_message_names_exists():
    texts = [text for each in SOURCES for text in texts_of(each)]
    known, named = pages(), {found for text in texts for found in REFERENCE.findall(text)}
    assert len([section for section, _ in named if section]) >= 35
    for section, page in named:
        assert section in ("", *sections(known[page])), page
