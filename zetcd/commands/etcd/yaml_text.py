"""Reads YAML as etcd's decoder reads it; pure. PyYAML alone refuses some of what etcd takes."""

from __future__ import annotations

import re
from typing import Final

import yaml

_DATE: Final = "tag:yaml.org,2002:timestamp"
_VALUE: Final = "tag:yaml.org,2002:value"
_FLOAT: Final = "tag:yaml.org,2002:float"


class _Loader(yaml.SafeLoader):
    """Makes plain values only. Dates stay text, 1e4 is a number, and tabs may stand before a value."""

    def scan_to_next_token(self) -> None:
        """Skip what separates tokens."""
        super().scan_to_next_token()
        # Where a key may begin, a tab would be indentation.
        while self.peek() == "\t" and (self.flow_level or not self.allow_simple_key):
            self.forward()
            super().scan_to_next_token()


# Go has no numbers of base 60, and no meaning for "=".
_Loader.yaml_implicit_resolvers = {
    first: [
        (tag, re.compile(f"(?!.*:){pattern.pattern}", pattern.flags))
        for tag, pattern in resolvers
        if tag not in (_DATE, _VALUE)
    ]
    for first, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items()
}
_Loader.add_implicit_resolver(_FLOAT, re.compile(r"[-+]?[0-9]+[eE][-+]?[0-9]+$"), "-+0123456789")


def _untagged(loader: _Loader, _tag: str, node: yaml.Node) -> object:
    """Ignore an unknown tag, as Go does."""
    if isinstance(node, yaml.MappingNode):
        return loader.construct_mapping(node, deep=True)
    if isinstance(node, yaml.SequenceNode):
        return loader.construct_sequence(node, deep=True)
    return node.value


_Loader.add_multi_constructor("!", _untagged)


def go_scalar(text: str) -> bool | int | float | str:
    """Return the boolean or number that a text is to Go and not to PyYAML; else the text."""
    if text in ("y", "Y", "n", "N"):
        return text in ("y", "Y")
    if re.fullmatch(r"[-+]?0[oO][0-7]{1,30}", text):
        return int(text, 8)
    if re.fullmatch(r"[-+]?([0-9]+\.[0-9]*|\.[0-9]+)[eE][0-9]+", text):
        return float(text)
    return text


def load_yaml(text: str) -> tuple[object, bool]:
    """Return the content of the first document, and whether others follow, which etcd ignores.

    Raises:
        ValueError: it is not YAML; the text is one line.
    """
    try:
        documents = list(yaml.load_all(text, _Loader))
    except yaml.MarkedYAMLError as error:
        mark = error.problem_mark
        where = f"line {mark.line + 1}: " if mark else ""
        raise ValueError(f"{where}{error.problem}") from error
    except yaml.YAMLError as error:
        raise ValueError(" ".join(str(error).split())) from error
    return documents[0] if documents else None, len(documents) > 1
