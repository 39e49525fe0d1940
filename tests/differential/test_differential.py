"""Checks that zetcd and a real etcd 3.7 return the same responses, apart from the known differences."""

from __future__ import annotations

from pathlib import Path

import pytest

from bench.peers.build import BuildUnavailable, build_program
from tests.differential.known import KNOWN
from tests.differential.run import run

# Building etcd for the first time takes minutes.
pytestmark = [pytest.mark.integration, pytest.mark.timeout(2400)]

SEED = 1
COUNT = 3_200


def test_zetcd_answers_as_etcd_does(tmp_path: Path) -> None:
    try:
        build_program("etcd")
    except BuildUnavailable as error:
        pytest.skip(f"no etcd to compare with: {error}")
    report = run(SEED, COUNT, tmp_path)
    assert not report.differences, "\n\n".join(report.differences)
    assert report.requests >= COUNT
    # Check that the run actually covered every kind of response.
    assert {"OK", "INVALID_ARGUMENT", "OUT_OF_RANGE", "NOT_FOUND", "UNIMPLEMENTED"} <= set(
        report.codes
    )
    assert report.counts["Dialogue"] > 100
    # Every known difference must occur during the run. Remove a difference from the table if it no longer exists.
    assert [known.name for known in KNOWN if not report.known[known.name]] == []
