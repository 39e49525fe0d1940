"""Checks that tests share code through helper modules, so that a test file can change without breaking another."""

import re
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
#: Matches an import from the ``tests`` package in which a name starts with ``test_``.
TEST_IMPORT = re.compile(r"^ *(?:from|import) tests\b[\w., ]*(?:\([^)]*)?\btest_\w+", re.MULTILINE)


def test_no_file_imports_a_test_module():
    found = [
        f"{path.relative_to(ROOT)}: {statement}"
        for folder in ("tests", "tools", "bench")
        for path in sorted((ROOT / folder).rglob("*.py"))
        for statement in TEST_IMPORT.findall(path.read_text())
    ]
    assert not found, "move what is shared into a helper module:\n" + "\n".join(found)


@pytest.mark.parametrize(
    ("code", "is_reported"),
    [
        ("from tests.unit.test_keys import put", True),
        ("from tests.unit import stage, test_keys", True),
        ("from tests.unit import (\n    stage,\n    test_keys,\n)", True),
        ("    import tests.unit.test_keys", True),
        ("from tests.unit.stage import (\n    latest_key,\n)\ndef test_keys(): pass", False),
    ],
)
def test_the_check_recognizes_each_form_of_import(code, is_reported):
    assert bool(TEST_IMPORT.search(code)) == is_reported
