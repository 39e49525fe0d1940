"""Writes TOML that a member can read, and edits it without losing what people wrote."""

from __future__ import annotations

import tomllib

import pytest

from zetcd.config.toml_text import edited_toml, toml_text

TEXT = """\
# Above.
name = 'a'  # unchanged
"data-dir" = "old"  # changed
join = [
  # Before the first.
  "x",  # first
  'y',  # second
]
gone = 1

# About raft.
[raft]
nice = 1_0  # as typed
"""


def test_any_text_is_read_back():
    table = {"raft": {"nice": 1}, "name": "".join(map(chr, range(256))) + "😀", "join": ["a"]}
    assert tomllib.loads(toml_text(table)) == table


def test_an_edit_changes_only_the_values():
    table = {"name": "a", "data-dir": "new", "join": ["z", "y"], "raft": {"nice": 10}}
    expected = TEXT.replace("old", "new").replace('"x"', '"z"').replace("gone = 1\n", "")
    assert edited_toml(TEXT, table) == expected


@pytest.mark.parametrize(
    "text",
    [
        TEXT,
        "",
        "# Only a comment",
        "raft.nice = 1  # dotted\nname = 'b'",
        "raft = { nice = 1 }  # inline\njoin = 'a,b'\n",
        "join = ['a', 'b', 'c', 'd']\n[raft]  # last line\n",
    ],
)
def test_keys_and_sections_are_added_to_any_layout(text):
    table = {"name": "a", "join": ["x", "y", "z"], "raft": {"nice": 2, "b": 3}, "wal": {"c": True}}
    table["data-dir"] = "new"
    edited = edited_toml(text, table)
    assert tomllib.loads(edited) == table
    assert edited.count("#") == text.count("#")
