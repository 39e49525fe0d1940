"""Tests for the installed manual and the messages that refer to it."""

from __future__ import annotations

import re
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
