"""Finds the commands in the manual, and puts them in the order in which an operator types them.

A block of commands begins with ``sh`` and says where it is typed: nothing is the first machine, ``every`` the members
at once, ``each`` the members one after the other, ``everywhere`` also the machine that joins later, ``checkout`` a
clone of the repository, and anything else the machine of that name.
"""

from __future__ import annotations

import re
from pathlib import Path
from textwrap import dedent
from typing import NamedTuple

DOCS = Path(__file__).parents[2] / "docs"
#: Page and chapter, in the order of typing. ``None`` stands for the page's chapters that are not named here.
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
    """Commands that are typed together."""

    where: str
    script: str


def chapters(text: str) -> dict[str, list[Block]]:
    """Return the blocks below each heading, in the order of the page."""
    parts = _CHAPTER.split(text)
    found = {
        title: [Block(each[1], dedent(each[2])) for each in _BLOCK.finditer(body)]
        for title, body in zip(parts[1::2], parts[2::2], strict=True)
    }
    return {title: blocks for title, blocks in found.items() if blocks}


def operators_chapters() -> dict[str, list[Block]]:
    """Return the blocks that are typed on the manual's machines, by chapter, in the order of typing."""
    found: dict[str, list[Block]] = {}
    for page, named in ORDER:
        on_page = chapters((DOCS / page).read_text())
        for title in [named] if named else other_chapters(page):
            assert title not in found, f"{page}: another page has the chapter {title!r} too"
            found[title] = on_page[title]
    return found


def other_chapters(page: str) -> dict[str, list[Block]]:
    """Return the chapters of ``page`` that `ORDER` does not name."""
    on_page = chapters((DOCS / page).read_text())
    return {title: blocks for title, blocks in on_page.items() if (page, title) not in ORDER}


def standby_chapters() -> dict[str, list[Block]]:
    """Return the blocks that are typed on machines with a running etcd, by chapter, in the order of typing."""
    move, region = (chapters((DOCS / page).read_text()) for page in ("migrate.md", "standby.md"))
    order = [*move][: [*move].index("Go back to etcd")]
    # The way back ends the primary, which is the disaster.
    order += ["Set up", "Exchange the roles", "Go back to etcd", "After a disaster"]
    assert set(region) <= set(order)
    return {title: (move | region)[title] for title in order}
