"""Tests for API server calls and Lease handling when a webhook hangs or a connection is dead."""

import pytest

from zetcd.operator.effects import kube
from zetcd.operator.effects.kube import KubeError
from zetcd.operator.effects.lease import Lease

POD = {"metadata": {"name": "main-0"}}


@pytest.fixture
def holds(wait):
    def attempt(lease):
        wait(lease._attempt())
        return bool(lease.term)

    return attempt


@pytest.mark.parametrize("seconds", [10, 30])
def test_writes_outlast_a_webhook_that_hangs(apiserver, new_client, wait, holds, seconds):
    client = new_client()
    lease = Lease(client, "prod")
    assert holds(lease)
    apiserver.webhook_seconds = seconds
    for _ in range(2):
        # The call keeps timing out until the Lease has been extended to cover a longer call.
        with pytest.raises(KubeError, match="Timeout"):
            wait(client.create("Pod", "prod", POD))
    assert holds(lease)
    term = lease.term
    for _ in range(3):
        apiserver.now += 2
        assert holds(lease)
    assert lease.term == term
    wait(client.create("Pod", "prod", POD))
    assert ("Pod", "main-0") in apiserver.objects


def test_no_operator_takes_over_while_a_slow_write_may_be_carried_out(
    apiserver, new_client, wait, holds
):
    client = new_client()
    first, second = Lease(client, "prod"), Lease(new_client(), "prod")
    apiserver.webhook_seconds = 10
    with pytest.raises(KubeError, match="Timeout"):
        holds(first)
    assert holds(first)
    apiserver.webhook_seconds = 0
    wait(first.release())
    last_call = apiserver.now
    while not holds(second):
        apiserver.now += 10
        last_call = apiserver.now if first.term else last_call
    assert apiserver.now > last_call + client.covered_seconds > last_call + 30


def test_the_lease_is_short_again_once_admission_is_fast(apiserver, new_client, holds):
    first, second = Lease(new_client(), "prod"), Lease(new_client(), "prod")
    apiserver.webhook_seconds = 10
    with pytest.raises(KubeError, match="Timeout"):
        holds(first)
    assert holds(first)
    apiserver.webhook_seconds = 0
    apiserver.now += 3600
    assert (holds(first), holds(second)) == (True, False)
    apiserver.now += 20
    assert holds(second)


def test_a_watch_on_a_dead_connection_ends(new_client, wait, monkeypatch):
    assert kube._WATCH_SECONDS <= 60
    client = new_client()
    monkeypatch.setattr(kube, "_WATCH_SECONDS", 0)
    monkeypatch.setattr(kube, "CALL_SECONDS", 0.05)

    async def watch():
        return [each async for each in client.watch("Pod", "prod", "")]

    with pytest.raises(KubeError, match="no response"):
        wait(watch())
