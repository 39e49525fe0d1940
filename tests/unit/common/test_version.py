"""Tests that etcd version numbers are defined in only one module."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

from zetcd.common import version
from zetcd.common.version import API_MINOR, API_VERSION, CLUSTER_VERSION, STORAGE_VERSION, minor_of
from zetcd.operator.spec import versions_among

PACKAGE = Path(version.__file__).parents[1]
#: Matches a string that consists solely of an etcd version number.
VERSION = re.compile(r"3\.\d+(\.\d+)?")


@pytest.mark.slow
def test_no_other_file_says_a_version_of_etcd() -> None:
    found = [
        f"{path.relative_to(PACKAGE)}:{node.lineno}: {node.value!r}"
        for path in sorted(PACKAGE.rglob("*.py"))
        if path.name != "version.py" and not path.stem.endswith("_pb2")
        for node in ast.walk(ast.parse(path.read_bytes()))
        if isinstance(node, ast.Constant)
        and isinstance(node.value, str)
        and VERSION.fullmatch(node.value)
    ]
    assert found == []


def test_versions_of_api_cluster_and_store_are_those_of_one_etcd() -> None:
    assert (API_VERSION, API_MINOR) == ("3.6.14", "3.6")
    assert (CLUSTER_VERSION, STORAGE_VERSION) == ("3.6.0", "3.6.0")
    assert minor_of(API_VERSION) == minor_of(CLUSTER_VERSION)


@pytest.mark.parametrize("text", ["", "3.6", "3.6.x", "3.6.0.1", "v3.6.0", "3.6.\u0661", "3..1"])
def test_what_is_no_version_has_no_minor(text: str) -> None:
    assert minor_of(text) is None


def test_versions_are_sorted_by_number():
    marks = ["0.10.0", "0.9.10", "edited", "0.9.2"]
    assert versions_among(marks) == ["0.9.2", "0.9.10", "0.10.0"]
