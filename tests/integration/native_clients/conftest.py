"""Fixtures that build the clients in ``clients/`` and provide a cluster for them."""

from __future__ import annotations

import asyncio
import contextlib
import functools
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path

import pytest

from protocol.conformance.__main__ import PYTHON
from protocol.conformance.matrix import built, clients_here
from tests.integration.cluster import Cluster
from tests.integration.sites import Site


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with Cluster(tmp_path_factory.mktemp("cluster"), size=1) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def granted(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[str, Path]]:
    """Run a member that `zetcd init` has set up. Return its endpoint and the directory that `zetcd grant` wrote."""
    site = Site(tmp_path_factory.mktemp("site"))
    (site.directory / "archive").mkdir()
    try:
        with contextlib.chdir(site.directory):
            site.type("a", "init --archive archive")
            site.start("a")
            site.type("a", "grant shop --prefix /shop/")
        yield f"tcp://127.0.0.1:{site.ports['a'] + 3}", site.directory / "shop"
    finally:
        for name in list(site.processes):
            site.stop(name)


@functools.cache
def _why_unusable(command: Sequence[str]) -> str:
    return asyncio.run(built(command))


@pytest.fixture(scope="session")
def build() -> Callable[[str], Sequence[str]]:
    """Return `command` as a function, for tests that use several languages."""
    return _driver


@pytest.fixture
def command(language: str) -> Sequence[str]:
    """Return the command that runs a client's driver, or skip the test if its toolchain is missing."""
    return _driver(language)


def _driver(language: str) -> Sequence[str]:
    command = {"python": PYTHON, **clients_here()}[language]
    reason = _why_unusable(command)
    if reason.startswith("skipped"):
        pytest.skip(reason)
    assert not reason
    return command
