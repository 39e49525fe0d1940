"""Tests that every client tries all server keys at a learned URL before it returns to its dead ones."""

import asyncio
import contextlib

import pytest

from protocol.conformance.__main__ import PYTHON
from protocol.conformance.driver import Driver
from protocol.conformance.matrix import built, clients_here
from protocol.conformance.party import attempt, insist
from tests.integration.cluster import Cluster, wait_until
from tests.rig.relay import Relay
from zetcd.common.keys.curve import write_keys

CLIENTS = {"python": PYTHON, **clients_here()}
OTHER_KEYS = 4


@pytest.mark.timeout(900)
@pytest.mark.parametrize("name", CLIENTS)
def test_one_attempt_at_a_learned_url_tries_every_key(name, tmp_path):
    with contextlib.ExitStack() as stack:
        run = stack.enter_context(asyncio.Runner()).run
        if (reason := run(built(CLIENTS[name]))).startswith("skipped"):
            pytest.skip(reason)
        assert not reason
        names = [*(f"other{each}" for each in range(OTHER_KEYS)), "member"]
        for each in names:
            write_keys(tmp_path, each)
        keys = tmp_path / "all.pub"
        keys.write_text("".join((tmp_path / f"{each}.pub").read_text() for each in names))
        visits = []
        own, learned = (
            stack.enter_context(contextlib.closing(Relay("tcp", visits.append))) for _ in range(2)
        )
        extra = (
            f'native-key-file = "{tmp_path}/member.key"\n'
            f'advertise-native-client-urls = ["{learned.url}"]\n'
        )
        cluster = Cluster(tmp_path, 1, extra)
        stack.push(cluster)
        cluster.start_missing()
        (node,) = cluster.nodes
        learned.route(node.endpoint)
        driver = run(Driver.start(CLIENTS[name]))
        stack.callback(lambda: run(driver.stop()))
        options = {"follow": True, "server_keys_file": str(keys), "timeout_ms": 3000}
        run(insist(driver, "open", endpoints=[own.url], **options))

        def can_read():
            return run(attempt(driver, "get", key="a")) is not None

        def has_followed():
            own.route(node.endpoint)
            wait_until(can_read, "the client's own URL serves")
            own.route(None)
            return can_read() and learned in visits

        wait_until(has_followed, "the client has turned to the learned URL")
        # A client may also have probed its own URL.
        assert visits[visits.index(learned) :].count(own) < OTHER_KEYS
