"""Fixtures that build the clients in ``clients/`` and provide a cluster for them."""

from __future__ import annotations

import asyncio
import functools
from collections.abc import Iterator, Sequence

import pytest

from protocol.conformance.__main__ import PYTHON
from protocol.conformance.matrix import built, clients_here
from tests.integration.cluster import Cluster


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with Cluster(tmp_path_factory.mktemp("cluster"), size=1) as cluster:
        yield cluster


@functools.cache
def _why_unusable(command: Sequence[str]) -> str:
    return asyncio.run(built(command))


@pytest.fixture
def command(language: str) -> Sequence[str]:
    """Return the command that runs a client's driver, or skip the test if its toolchain is missing."""
    command = {"python": PYTHON, **clients_here()}[language]
    reason = _why_unusable(command)
    if reason.startswith("skipped"):
        pytest.skip(reason)
    assert not reason
    return command
