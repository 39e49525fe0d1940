"""Checks that the documentation and code use standard terminology, as defined in docs/glossary.md.

This module lists only former names of the glossary's terms. In zetcd/, the check covers file names, identifiers,
strings, docstrings and comments. Names that are public or persisted cannot change, and are listed in `KEPT`. Run
``python -m tests.tidy.test_words [PATH...]`` to print the findings.
"""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
#: Maps each former name to the glossary's term.
REPLACED = {
    r"full cop(y|ies)": "base backup",
    r"mute": "recovering",
    r"(token|lease)s? (ha(s|ve) )?(not )?(end|ends|ended)": "expire",
    r"long work": "background work",
}
#: These words are banned only in the code, where they were once used as jargon. The documentation may use them in their
#: ordinary sense.
REPLACED_IN_CODE = REPLACED | {
    r"figures?(?! \d)": "metric",
    r"pieces?": "archive segment",
    r"life": "log id",
    r"judg(e[sd]?|ing|e?ments?)": "authorize",
    r"mend(s|ed|ing)?": "repair",
    r"rights": "permission",
}
#: Names that cannot change because they are public or persisted. In prose, they must be formatted as code.
KEPT = {
    # Released names in zetcd/compat/names.py.
    *("Life", "Figure", "FiguresRequest", "NodeFigures"),
    # Keys in the output of `zetcd wal dump` and `zetcd backup list`.
    *("life", "mute", "pieces"),
    # A log key, and a field of `zetcd.errors.Problem` and of `UnusableKeys`.
    "mend",
}


class Words:
    """Searches text for banned patterns, including matches that span a line break."""

    def __init__(self, replaced: dict[str, str]) -> None:
        self._instead = list(replaced.values())
        choices = "|".join(f"(?P<n{n}>{each})" for n, each in enumerate(replaced))
        choices = choices.replace(" ", r"\s")
        self._pattern = re.compile(rf"\b(?=\w)(?<!-)(?:{choices})(?![\w-])", re.IGNORECASE)

    def found_in(self, text: str, first_line: int = 1) -> Iterator[str]:
        for found in self._pattern.finditer(text):
            line = first_line + text.count("\n", 0, found.start())
            words = " ".join(found[0].split())
            yield f'{line}: "{words}" -> {self._instead[int(found.lastgroup[1:])]}'


_IN_PAGES, _IN_CODE = Words(REPLACED), Words(REPLACED_IN_CODE)
#: Matches code blocks, inline code and link targets.
_NOT_PROSE = re.compile(r"^ *```.*?^ *```$|`[^`\n]*`|\]\([^)]*\)", re.MULTILINE | re.DOTALL)
_PAGES = (
    "README.md",
    "CONTRIBUTING.md",
    "docs/**/*.md",
    "tests/*/README.md",
    "tests/simulation/*/README.md",
    "protocol/**/*.md",
    "clients/*.md",
)
_OTHER_TEXTS = ("clients/*/README.md", "deploy/*", "charts/*/values.yaml", "examples/*", "Makefile")
_SOURCES = ("zetcd/**/*.py", "zetcd/**/*.c")
#: Matches comment blocks and string literals.
_TEXT = re.compile(
    r"""#.*(?:\n *#.*)*|/\*(?s:.*?)\*/|"{3}(?s:.*?)"{3}|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'"""
)
#: Matches the parts of comments and strings that are not prose: inline code, f-string fields, keyword arguments, and
#: strings that consist of a single identifier.
_CODE_IN_TEXT = re.compile(r"""`+[^`\n]+`+|\{[^{}\n]*\}|\b\w+=|\A["']\w+["']\Z""")
_MARGIN = re.compile(r"\n *(?:#:? *)?")
_WORD_OF_NAME = re.compile(r"[A-Z]+(?![a-z])|[A-Z]?[a-z]+")


def files() -> list[Path]:
    patterns = (*_PAGES, *_OTHER_TEXTS, *_SOURCES)
    found = (path for pattern in patterns for path in ROOT.glob(pattern))
    return sorted(path for path in found if path.is_file() and not path.stem.endswith("_pb2"))


def in_page(page: str) -> list[str]:
    without_code = _NOT_PROSE.sub(lambda found: "`" + "\n" * found[0].count("\n"), page)
    return list(_IN_PAGES.found_in(without_code))


@cache
def in_name(name: str) -> list[str]:
    words = " ".join(_WORD_OF_NAME.findall(name))
    return [each.removeprefix("1: ") for each in _IN_CODE.found_in(words)]


def in_source(source: str) -> list[str]:
    found, code, line, end = [], [], 1, 0
    for text in _TEXT.finditer(source):
        code += [source[end : text.start()], *_CODE_IN_TEXT.findall(text[0])]
        line += source.count("\n", end, text.start())
        found += _IN_CODE.found_in(_MARGIN.sub("\n", _CODE_IN_TEXT.sub("`", text[0])), line)
        line += text[0].count("\n")
        end = text.end()
    names = set(re.findall(r"\w+", " ".join([*code, source[end:]]))) - KEPT
    return found + [f"{name}: {each}" for name in sorted(names) for each in in_name(name)]


def findings_in(paths: list[Path]) -> list[str]:
    found = []
    for path in paths:
        name = path.relative_to(ROOT)
        is_source = name.parts[0] == "zetcd"
        if is_source or name.is_relative_to("docs/decisions"):
            found += [f"{name}: {each}" for each in in_name(str(name))]
        check = in_source if is_source else in_page
        found += [f"{name}:{each}" for each in check(path.read_text())]
    return found


def test_no_page_or_source_has_a_replaced_word() -> None:
    found = findings_in(files())
    assert not found, "\n".join(found)


def test_each_replacement_is_a_term_of_the_glossary() -> None:
    rows = re.findall(r"^\| (.+?) \|", (ROOT / "docs/glossary.md").read_text(), re.MULTILINE)
    assert set(REPLACED_IN_CODE.values()) <= {term for row in rows for term in row.split(", ")}


def test_each_kept_name_is_in_use_and_would_be_refused() -> None:
    source = "".join(path.read_text() for path in files() if path.is_relative_to(ROOT / "zetcd"))
    assert [name for name in sorted(KEPT) if name not in source or not in_name(name)] == []


@pytest.mark.parametrize(
    ("source", "expected"),
    [
        ('raise Refused(f"mend {file}")', ['1: "mend"']),
        ('def run():\n    """Write a\n    piece."""', ['3: "piece"']),
        ("x = 1\n#: Writes a full\n#: copy.", ['2: "full copy"']),
        ("def _long_work(self): ...", ['_long_work: "long work"']),
        ("class LifeRecord: ...", ['LifeRecord: "Life"']),
        ("_MUTE_SECONDS = 1", ['_MUTE_SECONDS: "MUTE"']),
        ("# See `judge_tail`.", ['judge_tail: "judge"']),
        ("# The life of a log.", ['1: "life"']),
        ("# See `Life.id`.\nlog.warning(event, mend=advice, a=listing.pieces)", []),
        ('fields = {"mute": 1, "hint": "amend the file"}', []),
        ("go_on()  # Somebody looks again, and starts anew.", []),
    ],
)
def test_names_and_text_of_a_source_are_checked(source: str, expected: list[str]) -> None:
    assert [each.partition(" -> ")[0] for each in in_source(source)] == expected


def test_words_of_a_file_name_are_checked() -> None:
    assert in_name("docs/decisions/0093-a-new-log-is-mute.md") == ['"mute" -> recovering']


def test_prose_is_checked_and_code_is_not() -> None:
    page = "```\nmute\n```\n`mute` and [a link](0093-mute.md)\nThe lease has ended.\n"
    assert in_page(page) == ['5: "lease has ended" -> expire']


if __name__ == "__main__":
    print(*findings_in([Path(each).resolve() for each in sys.argv[1:]] or files()), sep="\n")
