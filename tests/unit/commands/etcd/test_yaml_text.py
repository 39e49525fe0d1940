"""YAML as etcd reads it."""

from __future__ import annotations

import pytest

from zetcd.commands.etcd.yaml_text import load_yaml


def test_an_empty_text_has_no_content() -> None:
    assert load_yaml("") == (None, False)
    assert load_yaml("# a comment\n") == (None, False)


def test_tabs_may_separate_and_not_indent() -> None:
    assert load_yaml("a:\tb\t# comment\nc:\t[1,\t2]\n") == ({"a": "b", "c": [1, 2]}, False)
    with pytest.raises(ValueError, match="line 2: "):
        load_yaml("a:\n\tb: c\n")


def test_an_error_is_one_line() -> None:
    for text in ("a: *b", "a: [", "a: \x07", "a: !!python/object:os.system x"):
        with pytest.raises(ValueError, match=r"^[^\n]+$"):
            load_yaml(text)
