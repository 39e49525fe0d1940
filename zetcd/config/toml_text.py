"""Writes and edits TOML with tomlkit. Members only read TOML, so they never load it."""

from __future__ import annotations

import tomllib
from collections.abc import Mapping, MutableMapping, MutableSequence
from contextlib import suppress


def toml_text(table: Mapping[str, object]) -> str:
    """Format a table as TOML, with a section for each nested dictionary."""
    import tomlkit  # noqa: PLC0415

    return tomlkit.dumps(table)


def edited_toml(text: str, table: Mapping[str, object]) -> str:
    """Change TOML text so that it contains exactly ``table``. Comments and unchanged values stay as they are written.

    Raises:
        ValueError: the text is laid out in a way that cannot be edited.
    """
    import tomlkit  # noqa: PLC0415

    wanted = tomllib.loads(toml_text(table))
    with suppress(ValueError, tomlkit.exceptions.TOMLKitError):
        document = tomlkit.parse(text)
        _update_table(document, wanted)
        # Dotted keys and scattered tables are hard to edit, and a member must not start with other settings.
        if tomllib.loads(edited := document.as_string()) == wanted:
            return edited
    raise ValueError("the layout of its tables is not supported")


def _update_table(table: MutableMapping[str, object], wanted: Mapping[str, object]) -> None:
    for key in [each for each in table if each not in wanted]:
        del table[key]
    for key, value in wanted.items():
        present = table.get(key)
        if isinstance(present, MutableMapping) and isinstance(value, dict):
            _update_table(present, value)
        elif isinstance(present, list) and isinstance(value, list):
            _update_list(present, value)
        elif present != value:
            table[key] = value


def _update_list(items: MutableSequence[object], wanted: list[object]) -> None:
    """Replace items one by one, because each may have a comment."""
    while len(items) > len(wanted):
        del items[-1]
    for place, value in enumerate(wanted):
        if place == len(items):
            items.append(value)
        elif items[place] != value:
            items[place] = value
