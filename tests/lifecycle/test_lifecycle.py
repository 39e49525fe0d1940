"""Runs two cluster lifecycles, and checks that the write record detects lost and unexpected keys.

Use `make suite NAME=lifecycle` to run more lifecycles.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.lifecycle.record import Record, value_of
from tests.lifecycle.run import run_lifecycle


@pytest.mark.integration
@pytest.mark.timeout(900)
@pytest.mark.parametrize(("number", "trouble"), [(6, "break_audit_log"), (7, "use_up_connections")])
def test_a_lifecycle_keeps_every_promise(number: int, trouble: str, tmp_path: Path) -> None:
    run_lifecycle(number, tmp_path, print, trouble=trouble)


def test_the_record_notices_lost_moved_and_undone_writes() -> None:
    record = Record()
    record.acknowledged, record.unknown = {b"a": 2, b"b": 3}, {b"c"}
    a, b, c = ({key: (value_of(key), at)} for key, at in ((b"a", 2), (b"b", 3), (b"c", 4)))
    assert not record.lost_in(a | b, 3)
    assert not record.strangers_in(a | b | c)
    assert record.lost_in(a, 3) == ["b'b' of revision 3 is lost"]
    assert record.lost_in(a | {b"b": (value_of(b"b"), 4)}, 3) == ["b'b' of revision 3 is at 4"]
    record.go_back(2)
    assert record.strangers_in(a | b) == ["b'b' is of another history"]
