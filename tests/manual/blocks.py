"""Extracts the commands from the manual, in the order in which an administrator would run them.

A command block is tagged ``sh``, optionally followed by a word that specifies where it runs. By default, it runs on the
first machine. ``every`` runs it on all members in parallel, and ``each`` on one member at a time. ``everywhere`` also
includes the machine that joins later, and ``checkout`` runs it in a clone of the repository. Any other word is the name
of a machine.
"""

from __future__ import annotations

import re
from pathlib import Path
from textwrap import dedent
from typing import NamedTuple

DOCS = Path(__file__).parents[2] / "docs"
#: The pages and chapters, in execution order. ``None`` stands for all of a page's chapters that are not listed here.
ORDER = (
    ("operations.md", "Install"),
    ("own-authority.md", "TLS"),
    ("own-authority.md", "Start"),
    ("security.md", None),
    ("backups.md", None),
    ("backups.md", "Restore everything"),
    ("monitoring.md", None),
    ("snapshots.md", None),
    ("operations.md", None),
    ("upgrade.md", None),
    ("troubleshooting.md", None),
)
_BLOCK = re.compile(r"^ *```sh *(?P<where>\S*)\n(?P<script>.*?)^ *```$", re.MULTILINE | re.DOTALL)
_CHAPTER = re.compile(r"^##+ (?P<title>.+)$", re.MULTILINE)


class Block(NamedTuple):
    """A group of commands that are run together."""

    where: str
    script: str


def chapters(text: str) -> dict[str, list[Block]]:
    """Return the command blocks under each heading, in page order."""
    parts = _CHAPTER.split(text)
    found = {
        title: [Block(each[1], dedent(each[2])) for each in _BLOCK.finditer(body)]
        for title, body in zip(parts[1::2], parts[2::2], strict=True)
    }
    return {title: blocks for title, blocks in found.items() if blocks}


def operators_chapters() -> dict[str, list[Block]]:
    """Return the blocks to run on the manual's example machines, by chapter and in execution order."""
    found: dict[str, list[Block]] = {}
    for page, named in ORDER:
        on_page = chapters((DOCS / page).read_text())
        for title in [named] if named else other_chapters(page):
            assert title not in found, f"{page}: another page has the chapter {title!r} too"
            found[title] = on_page[title]
    return found


def other_chapters(page: str) -> dict[str, list[Block]]:
    """Return the chapters of ``page`` that are not listed in `ORDER`."""
    on_page = chapters((DOCS / page).read_text())
    return {title: blocks for title, blocks in on_page.items() if (page, title) not in ORDER}


def standby_chapters() -> dict[str, list[Block]]:
    """Return the blocks to run on machines that already run etcd, by chapter and in execution order."""
    move, region = (chapters((DOCS / page).read_text()) for page in ("migrate.md", "standby.md"))
    order = [*move][: [*move].index("Go back to etcd")]
    # Going back to etcd shuts down the primary, which simulates the disaster in the last chapter.
    order += ["Set up", "Exchange the roles", "Go back to etcd", "After a disaster"]
    assert set(region) <= set(order)
    return {title: (move | region)[title] for title in order}
