"""Extracts the commands from the manual, in the order in which an administrator would run them.

A command block is tagged ``sh``, optionally followed by a word that specifies where it runs. By default, it runs on the
first machine. ``every`` runs it on all members in parallel, and ``each`` on one member at a time. ``others`` leaves out
the first member, ``everywhere`` includes the machine that joins later, and ``checkout`` runs it in a clone of the
repository. Any other word is the name of a machine.
"""

from __future__ import annotations

import re
from pathlib import Path
from textwrap import dedent
from typing import NamedTuple

DOCS = Path(__file__).parents[2] / "docs"
#: The pages and chapters that run on the cluster created by ``zetcd init``, in execution order. ``None`` stands for all
#: of a page's chapters that are not listed here or in `TYPED_ELSEWHERE`.
RUNBOOKS = (
    ("monitoring.md", None),
    ("backups.md", None),
    ("backups.md", "Restore everything"),
    ("operations.md", None),
    ("upgrade.md", None),
    ("troubleshooting.md", None),
)
#: Chapters of those pages that need a different situation, mapped to the file in tests/manual that runs them.
TYPED_ELSEWHERE = {
    ("backups.md", "Rehearse with the archive"): "test_drills.py",
    ("backups.md", "Rehearse with disk images"): "test_drills.py",
    ("operations.md", "Install"): "site.py",
    ("upgrade.md", "Roll back"): "test_roll_back.py",
}
_BLOCK = re.compile(r"^ *```sh *(?P<where>\S*)\n(?P<script>.*?)^ *```$", re.MULTILINE | re.DOTALL)
_CHAPTER = re.compile(r"^##+ (?P<title>.+)$", re.MULTILINE)


class Block(NamedTuple):
    """A group of commands that are run together."""

    where: str
    script: str


def edited(blocks: list[Block], old: str, new: str) -> list[Block]:
    """Return the blocks with a text replaced in their commands and in the names of their machines."""
    return [Block(each.where.replace(old, new), each.script.replace(old, new)) for each in blocks]


def chapters(text: str) -> dict[str, list[Block]]:
    """Return the command blocks under each heading, in page order."""
    parts = _CHAPTER.split(text)
    found = {
        title: [Block(each[1], dedent(each[2])) for each in _BLOCK.finditer(body)]
        for title, body in zip(parts[1::2], parts[2::2], strict=True)
    }
    return {title: blocks for title, blocks in found.items() if blocks}


def page_chapters(page: str) -> dict[str, list[Block]]:
    """Return the command blocks under each heading of a page in the manual."""
    return chapters((DOCS / page).read_text())


def runbook_chapters() -> dict[tuple[str, str], list[Block]]:
    """Return the blocks of the `RUNBOOKS`, by page and chapter and in execution order."""
    found, listed = {}, {*RUNBOOKS, *TYPED_ELSEWHERE}
    for page, named in RUNBOOKS:
        on_page = page_chapters(page)
        titles = [named] if named else [each for each in on_page if (page, each) not in listed]
        found |= {(page, title): on_page[title] for title in titles}
    return found


def standby_chapters() -> dict[str, list[Block]]:
    """Return the blocks to run on machines that already run etcd, by chapter and in execution order."""
    move, region = (chapters((DOCS / page).read_text()) for page in ("migrate.md", "standby.md"))
    order = [*move][: [*move].index("Go back to etcd")]
    # Going back to etcd shuts down the primary, which simulates the disaster in the last chapter.
    order += ["Add a standby", "Planned switchover", "Go back to etcd", "After a disaster"]
    region["Add a standby"] = page_chapters("own-authority.md")["Add a standby"]
    return {title: (move | region)[title] for title in order}
