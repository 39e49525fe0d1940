"""Fixtures for a mock API server on loopback, and for clients that can connect only to that server."""

import asyncio

import lightkube
import pytest

from tests.apiserver import serving
from zetcd.operator.effects import kube, lease


@pytest.fixture
def apiserver(tmp_path, monkeypatch):
    with serving(tmp_path) as server:
        # Inside a pod, lightkube would use the service account instead of the kubeconfig.
        config = lightkube.KubeConfig.from_file(server.kubeconfig)
        monkeypatch.setattr(lightkube.KubeConfig, "from_env", lambda: config)
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        for module in (kube, lease):
            monkeypatch.setattr(module, "time", server)
        yield server


@pytest.fixture
def wait():
    """Return a function that runs a coroutine to completion."""
    with asyncio.Runner() as runner:
        yield runner.run


@pytest.fixture
def new_client(apiserver, wait):  # noqa: ARG001
    made = []

    def make():
        made.append(kube.Kube())
        return made[-1]

    yield make
    for each in made:
        wait(each.close())
