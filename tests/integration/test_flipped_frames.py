"""Tests that bits which flip between members without TLS never reach a store."""

from __future__ import annotations

import contextlib
import itertools

from tests.rig.faults import launched
from tests.rig.proxy import Proxies
from tests.waiting import PATIENCE_SECONDS, wait_until
from zetcd.client import Client
from zetcd.errors import ZetcdError

#: Most of a frame is then the value, where no decoder can notice a flipped bit.
VALUE = b"balance=1000 " * 300
DAMAGED_FRAMES = 60


def test_no_member_stores_a_value_that_nobody_wrote(tmp_path):
    proxies = Proxies(seed=1)
    with launched(tmp_path, [proxies]) as cluster:
        links = list(proxies.links())
        acknowledged = set()
        with Client(cluster.followers()[0].endpoint, timeout=0.3) as client:
            for link in links:
                link.flip = 0.1
            for number in itertools.count():
                with contextlib.suppress(ZetcdError):
                    client.put(f"account/{number}", VALUE)
                    acknowledged.add(f"account/{number}".encode())
                if acknowledged and sum(link.hurt for link in links) >= DAMAGED_FRAMES:
                    break
        for link in links:
            link.heal()
        for node in cluster.nodes:
            with Client(node.endpoint, timeout=PATIENCE_SECONDS) as client:
                stored = {each.key: each.value for each in client.get_prefix("").kvs}
            assert acknowledged <= stored.keys()
            assert set(stored.values()) == {VALUE}
        wait_until(lambda: any("damaged on the way" in node.log() for node in cluster.nodes))
