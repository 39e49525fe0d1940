"""Generates the field names that the console uses to decode stable Kubernetes types from protobuf.

    go mod download -json k8s.io/api@v0.37.4 k8s.io/apimachinery@v0.37.4    # prints the two folders
    python -m tools.kubernetes_names API_FOLDER APIMACHINERY_FOLDER

The output format is described in zetcd/gateway/console/kubernetes.js.
"""

from __future__ import annotations

import json
import re
import sys
from pathlib import Path

FILE = Path(__file__).parents[1] / "zetcd" / "gateway" / "console" / "kubernetes.json"
_SCALARS = {"string": "s", "bytes": "b", "int32": "i", "int64": "i", "bool": "t"}
_MESSAGE = re.compile(r"^message (\w+) \{(.*?)^\}", re.MULTILINE | re.DOTALL)
_FIELD = re.compile(r"^\s*(optional|repeated|map<\w+,) ([\w.]+)>? (\w+) = (\d+);", re.MULTILINE)
_STRUCT = re.compile(r"^type (\w+) struct \{(.*?)^\}", re.MULTILINE | re.DOTALL)
_TAGS = re.compile(r'^\t(?!//)(.*?)`.*?json:"([^"]*)".*?protobuf:"\w+,(\d+)', re.MULTILINE)


def short_name(name: str, package: str) -> str:
    """Return a type as group.version.Kind, or as package.Kind if it has no version."""
    if name in _SCALARS:
        return _SCALARS[name]
    parts = (name if "." in name else f"{package}.{name}").split(".")
    return ".".join(parts[-3 if re.fullmatch(r"v\d+", parts[-2]) else -2 :])


def json_tags(folder: Path) -> dict[tuple[str, str], tuple[str, str]]:
    """Return each field's JSON name and flags, keyed by struct name and field number."""
    found = {}
    for source in sorted(folder.glob("*.go")):
        for struct, body in _STRUCT.findall(source.read_text()):
            for declaration, tag, number in _TAGS.findall(body):
                name, *options = tag.split(",")
                is_omitted = {"omitempty", "omitzero"} & {*options} and "*" not in declaration
                found[struct, number] = name, "<" if not name else "?" if is_omitted else ""
    return found


def types_of(proto: Path) -> dict[str, dict[str, str]]:
    """Return the fields of each message in a generated.proto file."""
    package, tags = ".".join(proto.parent.parts[-2:]), json_tags(proto.parent)
    types = {}
    for message, body in _MESSAGE.findall(proto.read_text()):
        fields = types[short_name(message, package)] = {}
        for label, kind, name, number in _FIELD.findall(body):
            json_name, flags = tags.get((message, number), (name, ""))
            flags = {"o": flags, "r": "*", "m": "{"}[label[0]]
            fields[number] = f"{json_name or name} {short_name(kind, package)} {flags}".strip()
    return types


def main(api: str, apimachinery: str) -> None:
    protos = [
        *Path(api).glob("*/v[0-9]/generated.proto"),
        Path(apimachinery, "pkg/apis/meta/v1/generated.proto"),
    ]
    types = {name: fields for each in protos for name, fields in types_of(each).items()}
    lines = [
        f'"{name}":{json.dumps(fields, separators=(",", ":"))}'
        for name, fields in sorted(types.items())
        if not name.endswith("List")
    ]
    FILE.write_text("{\n" + ",\n".join(lines) + "\n}\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
