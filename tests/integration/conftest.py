"""Shows node logs when a test fails, and ensures that commands started by tests respond to Ctrl-C."""

from __future__ import annotations

import signal
from collections.abc import Generator, Iterator

import pytest

from tests.integration.cluster import Cluster, Node


@pytest.fixture(scope="module")
def sigint_is_heard() -> Iterator[None]:
    """Allow SIGINT to terminate child processes, even if the tests run as a background shell job."""
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, before)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item,
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Attach the tail of each node's log to the report of a failed test."""
    report = yield
    if report.failed:
        fixtures = getattr(item, "funcargs", {}).values()
        nodes = [each for each in fixtures if isinstance(each, Node)]
        nodes += [node for each in fixtures if isinstance(each, Cluster) for node in each.nodes]
        unique = {node.directory: node for node in nodes}.values()
        report.sections += [(f"log of {node.name}", node.log_tail()) for node in unique]
    return report
