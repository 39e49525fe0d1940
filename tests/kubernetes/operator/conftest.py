"""Fixtures for the operator tests. The operator's invariants are checked at the end of each test."""

import pytest

from tests.kubernetes.operator.managed import Managed, Operator, install_definitions
from tests.kubernetes.rig.downloads import locked


@pytest.fixture
def definitions(rig, request):
    """Install the CRDs. A test that changes them does not run concurrently with other operator tests."""
    is_shared = "earlier_definitions" not in request.fixturenames
    with locked(rig.directory / "definitions.lock", is_shared=is_shared):
        install_definitions(rig)
        yield


@pytest.fixture
def new_operator(definitions, tmp_path):  # noqa: ARG001
    """Yield a function that creates an operator for a namespace without starting it."""
    made = []

    def make(namespace):
        made.append(Operator(namespace, tmp_path))
        return made[-1]

    yield make
    for each in made:
        each.stop()
        log = each.log.read_text()
        print(log)
        assert "reconciliation failed with an internal error" not in log
        assert "is forbidden: User" not in log


@pytest.fixture
def operator(namespace, new_operator):
    started = new_operator(namespace)
    started.start()
    return started


@pytest.fixture
def new_main(definitions, image, tmp_path):  # noqa: ARG001
    made = []

    def make(namespace):
        made.append(Managed(namespace, image, tmp_path))
        return made[-1]

    yield make
    try:
        for each in made:
            each.witness.check()
    finally:
        for each in made:
            each.witness.stop()


@pytest.fixture
def main(namespace, new_main):
    return new_main(namespace)
