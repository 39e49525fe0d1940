"""An apiserver on loopback, and clients that can reach no other."""

import asyncio

import lightkube
import pytest

from tests.apiserver import serving
from zetcd.operator.effects import kube, lease


@pytest.fixture
def apiserver(tmp_path, monkeypatch):
    with serving(tmp_path) as server:
        # In a pod, lightkube would prefer the service account to any kubeconfig.
        config = lightkube.KubeConfig.from_file(server.kubeconfig)
        monkeypatch.setattr(lightkube.KubeConfig, "from_env", lambda: config)
        monkeypatch.setenv("no_proxy", "127.0.0.1")
        for module in (kube, lease):
            monkeypatch.setattr(module, "time", server)
        yield server


@pytest.fixture
def wait():
    """Return a function that runs a coroutine to its end."""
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
