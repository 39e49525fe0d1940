"""Runs every command in docs/own-authority.md, in page order. The tests form a single scenario."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.manual.blocks import page_chapters
from tests.manual.machines import Machine
from tests.manual.terminal import (
    MEMBERS,
    advice,
    await_forcing_plan,
    run_script,
    send_files,
    type_block,
)

CHAPTERS = page_chapters("own-authority.md")
# This chapter needs an empty fourth machine, so test_migrate.py runs it.
del CHAPTERS["Add a standby"]
(PLAN,) = CHAPTERS["Recover from lost quorum"]


def be_on_call(cluster: dict[str, Machine]) -> None:
    """Run the commands that need a member's files as root, and administer the cluster as a user in its group."""
    first = cluster["node1"]
    run_script(first, "on_call_own_authority.sh")
    first.run("useradd --create-home --groups zetcd oncall")
    assert "alice" in first.run("zetcdctl user list", user="oncall")


def lose_the_fourth_member(cluster: dict[str, Machine]) -> None:
    cluster["node4"].run("systemctl stop zetcd")
    replace = "zetcdctl member replace node4"
    assert advice(cluster["node1"], "member-missing", replace)[-1] == replace


def lose_all_but_one(cluster: dict[str, Machine]) -> None:
    for name in (*MEMBERS[1:], "node4"):
        cluster[name].run("systemctl stop zetcd; rm -r /var/lib/zetcd/data")
    await_forcing_plan(cluster["node1"], PLAN.script)


def delete_the_greeting(cluster: dict[str, Machine]) -> None:
    """Delete a key that only the timer's snapshot can bring back."""
    cluster["node1"].run("zetcdctl del greeting")


#: Functions that run before a chapter, mostly to create the situation that it assumes.
BEFORE = {
    "Restore from the archive": be_on_call,
    "Restore a snapshot": delete_the_greeting,
    "Replace a member": lose_the_fourth_member,
    "Recover from lost quorum": lose_all_but_one,
}


@pytest.mark.integration
@pytest.mark.timeout(2400)
@pytest.mark.parametrize("chapter", CHAPTERS)
def test_the_commands_work(cluster: dict[str, Machine], chapter: str, tmp_path: Path) -> None:
    if chapter == "Install":
        send_files(cluster, tmp_path)
    if chapter in BEFORE:
        BEFORE[chapter](cluster)
    for block in CHAPTERS[chapter]:
        type_block(cluster, block)
        if block == PLAN:
            cluster["node1"].run("\n".join(await_forcing_plan(cluster["node1"], PLAN.script)))
    if chapter not in ("Install", "TLS"):
        assert cluster["node1"].run("zetcdctl get greeting --print-value-only") == "hello\n"
        cluster["node1"].run("zetcdctl put after 'the chapter'")
