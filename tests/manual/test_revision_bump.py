"""Runs the lines with which the manual's recovery procedures choose their revision bump."""

from __future__ import annotations

import re
import subprocess

import pytest

from tests.manual.blocks import DOCS
from zetcd.commands.zetcdutl.main import run
from zetcd.health.survivor import BUMP_REVISION, revision_increase

MANUAL = "\n".join(page.read_text() for page in sorted(DOCS.rglob("*.md")))
NOW = 1_798_751_671


@pytest.mark.parametrize("now", [0, NOW])
@pytest.mark.parametrize("highest", ["", 3, 315_260_710_003, 630_521_420_003])
def test_the_bump_keeps_up_with_plans_and_exceeds_the_known_revision(
    now, highest, monkeypatch, capsys
):
    (choice,) = set(re.findall(r'(?m)^bump=.*(revision-bump ".*")', MANUAL))
    words = subprocess.check_output(["sh", "-euc", f"highest={highest}; echo {choice}"], text=True)
    monkeypatch.setattr("time.time", lambda: now)
    assert run(words.split()) == 0
    bump = int(capsys.readouterr().out)
    assert bump == max(revision_increase(now), (highest or 0) + BUMP_REVISION)


def test_no_procedure_uses_a_fixed_bump_or_chooses_one_for_each_member():
    blocks = re.findall(r"(?ms)^ *```([^\n]*)\n(.*?)^ *```$", MANUAL.replace("\\\n", ""))
    raising = r".*(?:zetcdutl force-new-cluster --|--mark-compacted).*"
    commands = [(each, script) for _, script in blocks for each in re.findall(raising, script)]
    assert commands
    for command, script in commands:
        is_chosen = '--bump-revision "$bump"' in command and "bump=$(" in script
        assert is_chosen or "restore.bump" in command or "--above-archive" in command, command
    assert {tag for tag, script in blocks if "bump=$(" in script} <= {"", "sh"}
