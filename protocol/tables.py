"""Generates the tables in docs/reference/protocol.md and docs/reference/protocol-bodies.md from schema.json.

The script replaces the frame type and error tables, as well as the section for each message and enumeration.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable
from pathlib import Path
from typing import Any, Final

SCHEMA: Final = json.loads((Path(__file__).parent / "schema.json").read_text())
FILE: Final = Path(__file__).parents[1] / "docs/reference/protocol.md"
BODIES_FILE: Final = FILE.with_name("protocol-bodies.md")
_MESSAGES: Final = SCHEMA["messages"]
_SECTION: Final = re.compile(r"^### (\w+)\n.*?(?=^#{2,3} |\Z)", re.MULTILINE | re.DOTALL)
#: Matches a quoted heading of the specification.
_REFERENCE: Final = re.compile(r'"([^"]+)" in the specification')
#: The page's introduction says once that every response starts with a header, and what the usual defaults are.
_HEADER_ABOUT: Final = "The response header."
_USUAL_DEFAULTS: Final = (0, False, "", [], None)
_REQUESTS: Final = {each["request"]: each for each in SCHEMA["requests"]}

Rows = Iterable[tuple[object, ...]]


def text() -> str:
    """Return the text of the specification, with its tables regenerated from the schema."""
    document = FILE.read_text()
    for table in (
        _table("type | name | sent by | request id | body", _frames()),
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
    written = _SECTION.sub(
        lambda found: _REFERENCE.sub(_link_to_heading, _section(found[1])), document
    )
    return written.rstrip() + "\n"


def _link_to_heading(reference: re.Match[str]) -> str:
    title = reference[1]
    assert f"# {title}\n" in FILE.read_text(), f"the specification has no heading {title!r}"
    return f"[{title}]({FILE.name}#{title.lower().replace(' ', '-')})"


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


def _errors() -> Rows:
    classes = {number: name for name, number in SCHEMA["protocol"]["retry_classes"].items()}
    for each in SCHEMA["errors"]:
        yield each["number"], each["code"], classes[each["retry"]], f"`{each['text']}`"


def _section(name: str) -> str:
    if name in _MESSAGES:
        described = _MESSAGES[name]
        # The request's section already links to its response.
        about = re.sub(r"^The response to an? \w+Request\. ?", "", described["about"])
        lead, items = f"{_identity(name)}. {about}".rstrip(), _fields(described)
        if described["fields"] and not items:
            lead += " It has only the header."
    else:
        described = SCHEMA["enums"][name]
        lead, meanings = described["about"], described.get("meanings", {})
        items = [
            f"{value}. `{key}`" + (f": {meanings[key]}" if key in meanings else "")
            for key, value in described["values"].items()
        ]
    parts = (f"### {name}", lead, "\n".join(items))
    return "".join(f"{part}\n\n" for part in parts if part)


def _identity(name: str) -> str:
    """Return a message's tag and, for a request, its response, its RPC in etcd and its path."""
    tag = _MESSAGES[name]["tag"]
    words = f"Tag {tag}" if tag else "Untagged"
    if request := _REQUESTS.get(name):
        rpc = f", etcd's {request['etcd']}" if request["etcd"] else ""
        words += f"{rpc}, answered by {_link(request['response'])}. Path: *{request['path']}*"
    return words


def _fields(message: dict[str, Any]) -> list[str]:
    items = []
    for position, field in enumerate(message["fields"], 1 if message["tag"] else 0):
        kind = _type(field["type"])
        if "default" not in field:
            kind += ", required"
        elif field["default"] not in _USUAL_DEFAULTS:
            kind += f", default {json.dumps(field['default'])}"
        if field["about"] != _HEADER_ABOUT:
            items.append(f"{position}. `{field['name']}` ({kind}): {field['about']}")
    return items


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
