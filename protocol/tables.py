"""Generates the tables in docs/reference/protocol.md and docs/reference/protocol-bodies.md from schema.json.

The script replaces the frame type, request and error tables, as well as the section for each message and enumeration.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from functools import cache
from pathlib import Path
from typing import Any, Final

SCHEMA: Final = json.loads((Path(__file__).parent / "schema.json").read_text())
FILE: Final = Path(__file__).parents[1] / "docs/reference/protocol.md"
BODIES_FILE: Final = FILE.with_name("protocol-bodies.md")
_MESSAGES: Final = SCHEMA["messages"]
_SECTION: Final = re.compile(r"^#### (\w+)\n.*?(?=^#{2,4} |\Z)", re.MULTILINE | re.DOTALL)
#: Matches text that may refer to a numbered heading, such as "6.2", "see 12" or "error catalogue".
_REFERENCE: Final = re.compile(
    r"(?<=[ (])\d+\.\d+\b(?!\.\d)|(?<=see )\d+|error catalogue|Retry class"
)
#: The first field of every response, which the page's introduction describes once.
_HEADER_ROW: Final = (
    1,
    "`header`",
    "[ResponseHeader](#responseheader)",
    "required",
    "The response header.",
)

Rows = Iterable[tuple[object, ...]]


def text() -> str:
    """Return the text of the specification, with its tables regenerated from the schema."""
    document = FILE.read_text()
    frames = _table("type | name | sent by | request id | body", _frames())
    for table in (
        _linked(frames, FILE),
        _table("REQ | RES | etcd's RPC | path", _requests()),
        _table("number | gRPC code | retry | text", _errors()),
    ):
        start = document.index(table.splitlines()[0])
        document = document[:start] + table + document[document.index("\n\n", start) :]
    return document


def bodies_text() -> str:
    """Return the text of the message bodies page, with a section for each message and enumeration."""
    document = BODIES_FILE.read_text()
    unplaced = {*_MESSAGES, *SCHEMA["enums"]} ^ set(_SECTION.findall(document))
    assert not unplaced, f"each needs a heading and an entry in the schema: {sorted(unplaced)}"
    written = _SECTION.sub(lambda found: _linked(_section(found[1]), BODIES_FILE), document)
    return written.rstrip() + "\n"


def _linked(words: str, page: Path) -> str:
    """Convert each heading reference in ``words`` to a link relative to ``page``."""
    links = _links(page)
    return _REFERENCE.sub(lambda found: links.get(found[0], found[0]), words)


@cache
def _links(page: Path) -> dict[str, str]:
    targets = {
        "error catalogue": (FILE, "8-error-catalogue"),
        "Retry class": (FILE, "81-retry-classes"),
    }
    for file in (FILE, BODIES_FILE):
        for heading in re.findall(r"^###? (\d.*)$", file.read_text(), re.MULTILINE):
            anchor = re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
            targets[heading.split()[0]] = file, anchor
    return {
        words: f"[{words}]({'' if file == page else file.name}#{anchor})"
        for words, (file, anchor) in targets.items()
    }


def _table(head: str, rows: Rows) -> str:
    names = head.split(" | ")
    lines = (names, ["---"] * len(names), *rows)
    return "\n".join("| " + " | ".join(map(str, line)) + " |" for line in lines)


def _link(name: str, page: str = "") -> str:
    return f"[{name}]({page}#{name.lower()})"


def _frames() -> Rows:
    for frame in SCHEMA["frames"]:
        sides = [side for side in ("client", "server") if frame[f"{side}_sends"] is not None]
        sender = "both" if len(sides) > 1 else "".join(sides) or "nobody"
        words = re.split(r"(\w+)", frame["about"])
        body = "".join(
            _link(word, BODIES_FILE.name) if word in _MESSAGES else word for word in words
        )
        yield frame["type"], frame["name"], sender, frame["request_id"], body


def _requests() -> Rows:
    for each in SCHEMA["requests"]:
        pair = (f"{_MESSAGES[name]['tag']} {name}" for name in (each["request"], each["response"]))
        yield *pair, each["etcd"] or "none", each["path"]


def _errors() -> Rows:
    codes = {number: name for name, number in SCHEMA["codes"].items()}
    classes = {number: name for name, number in SCHEMA["protocol"]["retry_classes"].items()}
    for each in SCHEMA["errors"]:
        code = f"{each['code']} {codes[each['code']]}"
        yield each["number"], code, classes[each["retry"]], f"`{each['text']}`"


def _section(name: str) -> str:
    if name in _MESSAGES:
        described = _MESSAGES[name]
        lead = f"Tag {described['tag']}. " if described["tag"] else "Untagged. "
        fields = [row for row in _fields(described) if row != _HEADER_ROW]
        table = _table("# | field | type | default | meaning", fields)
        if not fields:
            table = (
                "It has only the header." if described["fields"] else "This message has no fields."
            )
    else:
        described, lead = SCHEMA["enums"][name], ""
        meanings = described.get("meanings", {})
        rows = (
            (value, f"`{key}`", meanings.get(key, "")) for key, value in described["values"].items()
        )
        table = _table("value | name | meaning", rows)
    return f"#### {name}\n\n{lead}{described['about']}\n\n{table}\n\n"


def _fields(message: dict[str, Any]) -> Rows:
    for number, field in enumerate(message["fields"], 1 if message["tag"] else 0):
        default = json.dumps(field["default"]) if "default" in field else "required"
        default = {"null": "nil", '""': "empty", "[]": "empty"}.get(default, default)
        yield number, f"`{field['name']}`", _type(field["type"]), default, field["about"]


def _type(kind: str | dict[str, Any]) -> str:
    if isinstance(kind, str):
        return kind
    ((shape, inner),) = kind.items()
    if shape == "one_of":
        return " or ".join(map(_type, inner))
    if shape in {"message", "enum"}:
        return _link(inner)
    return f"array of {_type(inner)}" if shape == "array" else f"{_type(inner)} or nil"


if __name__ == "__main__":
    FILE.write_text(text())
    BODIES_FILE.write_text(bodies_text())
