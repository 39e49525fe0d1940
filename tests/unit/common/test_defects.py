"""Tests that unexpected exceptions are counted, and that each one is reported only once."""

from __future__ import annotations

import json

import lmdb
import pytest
from structlog.testing import capture_logs

from tests import crashes
from zetcd.actors.defect_log import logged_defects
from zetcd.common.defects import Defects
from zetcd.errors import Code, RetryClass


def contained(defects, action):
    try:
        action()
    except Exception as error:  # noqa: BLE001
        return defects.contain("a call", error)
    raise AssertionError("nothing was raised")


def test_a_defect_is_logged_once_whatever_its_text_and_another_one_too():
    crashes.expect("ValueError|ZeroDivisionError")
    defects = logged_defects()
    with capture_logs() as lines:
        for number in range(5):
            failure = contained(defects, lambda number=number: int(f"\x1b[2J{number}" * 1000))
        contained(defects, lambda: 1 // 0)
    assert [line["error"].partition(":")[0] for line in lines] == [
        "ValueError",
        "ZeroDivisionError",
    ]
    assert len(json.dumps(lines[0]["error"])) < 500
    assert defects.count == 6
    assert (failure.code, failure.retry) == (Code.UNKNOWN, RetryClass.AMBIGUOUS)


def test_damage_of_the_store_still_ends_the_actor_so_that_the_store_is_rebuilt():
    crashes.expect("BadValsizeError")
    with pytest.raises(lmdb.CorruptedError):
        logged_defects().contain("a call", lmdb.CorruptedError())
    assert logged_defects().contain("a call", lmdb.BadValsizeError()).code is Code.UNKNOWN


def test_by_default_nothing_is_contained():
    with pytest.raises(ZeroDivisionError):
        contained(Defects(), lambda: 1 // 0)
