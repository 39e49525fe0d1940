"""Provides one container engine for all tests, and the services of a Compose file for each."""

import shutil
from pathlib import Path

import pytest

from tests.compose.engine import Engine
from tests.kubernetes.rig.cluster import obstacle


@pytest.fixture(scope="session")
def engine(tmp_path_factory):
    if reason := obstacle():
        pytest.fail(reason, pytrace=False)
    engine = Engine(tmp_path_factory.mktemp("compose"))
    try:
        engine.start()
        yield engine
    finally:
        engine.machine.halt()
        shutil.rmtree(engine.machine.disk)


@pytest.fixture
def compose(engine):
    """Yield a function that loads a file from `services`, or from an absolute path, and returns its services."""
    services = {}

    def load(file):
        services.update(engine.services_of(Path(__file__).with_name("services") / file))
        return services

    yield load
    for each in services.values():
        each.remove()
