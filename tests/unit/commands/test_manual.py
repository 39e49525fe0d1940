"""Tests for the installed manual and the messages that refer to it."""

from __future__ import annotations

import re
from pathlib import Path

from click.testing import CliRunner

from zetcd.commands.main import main
from zetcd.commands.manual import pages, sections

SOURCES = [
    each for end in ("py", "js") for each in Path(__file__).parents[3].glob(f"zetcd/**/*.{end}")
]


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


def test_every_section_that_a_message_names_exists():
    known, pattern = pages(), r"""(?:["']([A-Z][\w ,-]+)["'] in )?`zetcd manual ([a-z-]+)`"""
    named = {found for each in SOURCES for found in re.findall(pattern, each.read_text())}
    assert named
    for section, page in named:
        assert section in ("", *sections(known[page])), page
