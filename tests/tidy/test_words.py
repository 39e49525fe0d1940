"""Pages and messages use the field's words. docs/glossary.md has the terms.

Only words that are wrong wherever they stand are listed here. Identifiers, stored names and docstrings are not checked.
``python -m tests.tidy.test_words [PATH...]`` prints what is found.
"""

from __future__ import annotations

import ast
import re
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
#: A pattern, and what to write instead.
REPLACED = {
    r"mend(s|ed|ing)?": "fix, repair",
    r"full cop(y|ies)": "base backup",
    r"mute": "recovering",
    r"(token|lease)s? (ha(s|ve) )?(not )?(end|ends|ended)|ends? by (itself|themselves)": "expire",
    r"crowding": "CPU pressure",
    r"long work": "background work",
    r"looks? again": "check, poll, refresh",
    r"rights|the right to": "permissions",
    r"in clear|clear text": "unencrypted",
    r"octets?": "bytes",
    r"anew": "again",
    r"(go|goes|going|went) on(?! (the|a|an|to the) )": "continue, resume",
    r"sightings?": "timestamps",
    r"essays?": "package overview",
    r"he|him|his|somebody": "the user, the caller",
    r"(?<!and )so many|for so long": "this many, for this time",
}
_PATTERNS = {
    re.compile(rf"(?<![\w-])(?:{pattern})(?![\w-])", re.IGNORECASE): instead
    for pattern, instead in REPLACED.items()
}
#: Code, and the targets of links.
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


def files() -> list[Path]:
    patterns = (*_PAGES, *_OTHER_TEXTS, "zetcd/**/*.py")
    found = (path for pattern in patterns for path in ROOT.glob(pattern))
    return sorted(path for path in found if path.is_file() and not path.stem.endswith("_pb2"))


def prose(text: str) -> Iterator[tuple[int, str]]:
    """Yield the lines of a page without their code."""
    without_code = _NOT_PROSE.sub(lambda found: "`" + "\n" * found[0].count("\n"), text)
    return enumerate(without_code.splitlines(), 1)


def messages(source: str) -> Iterator[tuple[int, str]]:
    """Yield the strings that people may get to see: literals of several words, and the help of commands."""
    tree = ast.parse(source)
    internal = {
        node.body[0].value
        for node in ast.walk(tree)
        if isinstance(node, (ast.Module, ast.ClassDef, ast.FunctionDef, ast.AsyncFunctionDef))
        and ast.get_docstring(node)
        and not _is_command(node)
    }
    for node in ast.walk(tree):
        is_string = isinstance(node, ast.Constant) and isinstance(node.value, str)
        if is_string and " " in node.value and node not in internal:
            yield node.lineno, " ".join(node.value.split())


def _is_command(node: ast.AST) -> bool:
    decorators = map(ast.unparse, getattr(node, "decorator_list", []))
    return any(re.match(r"[\w.]*(command|group)\(", each) for each in decorators)


def findings(texts: Iterator[tuple[int, str]]) -> list[str]:
    return [
        f'{line}: "{found[0]}" -> {instead}'
        for line, text in sorted(texts)
        for pattern, instead in _PATTERNS.items()
        for found in pattern.finditer(text)
    ]


def findings_in(paths: list[Path]) -> list[str]:
    return [
        f"{path.relative_to(ROOT)}:{each}"
        for path in paths
        for each in findings((messages if path.suffix == ".py" else prose)(path.read_text()))
    ]


def test_no_page_or_message_has_a_replaced_word() -> None:
    found = findings_in(files())
    assert not found, "\n".join(found)


@pytest.mark.parametrize(
    ("source", "count"),
    [
        ('raise Refused(f"mend {file}")', 1),
        ('@group.command()\ndef run():\n    """Write it anew."""', 1),
        ('def run():\n    """Write it anew."""', 0),
        ('fields = {"mute": 1, "hint": "amend the file"}', 0),
    ],
)
def test_messages_are_checked_and_names_are_not(source: str, count: int) -> None:
    assert len(findings(messages(source))) == count


def test_prose_is_checked_and_code_is_not() -> None:
    page = "```\nmute\n```\n`mute` and [a link](0093-mute.md)\nThe lease has ended.\n"
    assert findings(prose(page)) == ['5: "lease has ended" -> expire']


if __name__ == "__main__":
    print(*findings_in([Path(each).resolve() for each in sys.argv[1:]] or files()), sep="\n")
