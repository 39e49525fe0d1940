"""The ``zetcd manual`` command, which displays the manual pages installed with the package."""

from __future__ import annotations

import re
import shlex
from pathlib import Path
from typing import Final

import click

_PACKAGE: Final = Path(__file__).parents[1]
#: The docs directory is inside the package in a wheel, and next to the package in a source checkout.
_DIRECTORIES: Final = (_PACKAGE / "docs", _PACKAGE.parent / "docs")
#: The folders in the order in which their pages are listed. A page's name is unique across all of them.
_FOLDERS: Final = (".", "coding", "reference", "internals")
#: Also matches code blocks, so that shell comments are not mistaken for headings.
_BLOCK_OR_HEADING: Final = re.compile(r"^```.*?^```|^(#+) ([^\n]+)", re.MULTILINE | re.DOTALL)
_SUGGESTIONS_MAX: Final = 8


def pages() -> dict[str, str]:
    """Return the text of each manual page, keyed by page name."""
    directory = next(filter(Path.is_dir, _DIRECTORIES), _DIRECTORIES[0])
    files = [each for name in _FOLDERS for each in sorted((directory / name).glob("[a-z]*.md"))]
    return {each.stem: each.read_text(encoding="utf-8") for each in files}


def sections(page: str) -> dict[str, str]:
    """Return the text of each section, including its subsections, keyed by heading."""
    headings = [each for each in _BLOCK_OR_HEADING.finditer(page) if each[1]]
    found: dict[str, str] = {}
    for position, heading in enumerate(headings, 1):
        ends = (each.start() for each in headings[position:] if len(each[1]) <= len(heading[1]))
        found.setdefault(heading[2], page[heading.start() : next(ends, len(page))])
    return found


@click.command("manual")
@click.argument("page", required=False)
@click.argument("section", required=False)
def manual_command(page: str | None, section: str | None) -> None:
    """Show a PAGE of the manual, or one SECTION of a page.

    Run this command without arguments to list the available pages.
    """
    known = pages()
    if page is None:
        for name, text in known.items():
            click.echo(f"{name:<20}{next(iter(sections(text)), '')}")
        return
    # Also accept a file name, because that is how the pages link to each other.
    page = Path(page).stem
    text = _select(known, page, "page")
    if section is not None:
        text = _select(sections(text), section, "section")
    click.echo_via_pager(text.rstrip())


def _select(texts: dict[str, str], wanted: str, kind: str) -> str:
    for name, text in texts.items():
        if name.casefold() == wanted.casefold():
            return text
    lines = [f"unknown {kind} {wanted!r}. Choose one of:", *(f"  {name}" for name in texts)]
    if similar := _similar_sections(wanted):
        lines += ["These sections have similar titles:", *(f"  {each}" for each in similar)]
    raise click.UsageError("\n".join(lines))


def _similar_sections(wanted: str) -> list[str]:
    """Return the commands that show the sections whose titles share the most words with ``wanted``.

    A word of the page's name counts too, and at least half of the words must match.
    """
    words = _words(wanted)
    shared = {
        shlex.join(["zetcd", "manual", name, title]): len(words & _words(f"{name} {title}"))
        for name, text in pages().items()
        for title in sections(text)
        if words & _words(title)
    }
    most = max(len(words) / 2, max(shared.values(), default=0))
    return [command for command, count in shared.items() if count >= most][:_SUGGESTIONS_MAX]


def _words(text: str) -> set[str]:
    return {word.removesuffix("s") for word in re.findall(r"\w+", text.casefold())}
