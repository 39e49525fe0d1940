"""Tests the operator while the DNS server or the apiserver is temporarily unresponsive."""

import pytest

from tests.kubernetes.operator.steps import started
from tests.kubernetes.rig.waiting import until

pytestmark = pytest.mark.kubernetes


def test_a_silent_name_server_and_an_apiserver_that_answers_late(main, operator, writer, frozen):
    client = started(main, writer, spread={"hosts": "Preferred"})
    old, leader = main.uids(), main.status["leader"]
    with frozen("lan", "coredns"):
        client.await_writes(100)
        # Ready is only reported for the new generation if a reconciliation pass has reached the members.
        main.edit(replaceAfter="20m")
        assert main.await_ready()["leader"] == leader

    main.edit(replicas=5)
    until(lambda: "main-3" in main.pods(), "the first learner", interval=0.2)
    with frozen("control1", "kube-apiserver"):
        # After three timeouts, the lease has expired and the timed-out calls are still queued in the apiserver's
        # socket.
        until(
            lambda: operator.log.read_text().count("cannot renew the lease") >= 3, "three timeouts"
        )
        client.await_writes()
    assert main.await_ready()["ready"] == "5/5"
    assert sorted(main.members()) == [f"main-{number}" for number in range(5)]
    assert old < main.uids()
    client.check(main.endpoints)
