"""Checks that ``top`` finds the one client in fifty that floods the store, and suggests a working limit."""

from __future__ import annotations

import os
import shlex
import subprocess
import sys
from base64 import b64encode
from contextlib import ExitStack

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, Cluster, client_of
from tests.integration.monitoring import eventually, web
from tests.integration.zetcdctl import Control
from zetcd.client import Client
from zetcd.messages.limits import (
    Limit,
    LimitListRequest,
    LimitListResponse,
    LimitSetRequest,
    LimitSetResponse,
)

pytestmark = pytest.mark.integration

PREFIX = b"/apps/it's $(a) \xff/"


def type_into_shell(line):
    program = f'zetcdctl() {{ {shlex.quote(sys.executable)} -m zetcd.commands.zetcdctl.main "$@"; }}; {line}'
    clean = {name: value for name, value in os.environ.items() if not name.startswith("ETCDCTL_")}
    subprocess.run(["sh", "-c", program], env=clean, check=True, timeout=PATIENCE_SECONDS)


def test_a_flood_at_another_member_is_found_and_limited_by_what_top_prints(tmp_path):
    with Cluster(tmp_path) as cluster, client_of(cluster, 60) as admin, ExitStack() as stack:
        first, second, third = cluster.nodes
        admin.call(LimitSetRequest(Limit(prefix=PREFIX, keys=5000)), LimitSetResponse)
        for number in range(49):
            with Client(first.endpoint, timeout=60) as quiet:
                quiet.put(b"/apps/%d/state" % number, b"ok")
        flooder = stack.enter_context(Client(web(second), timeout=60))
        control = Control([third.endpoint])

        def flood_and_ask():
            for number in range(30):
                flooder.put(PREFIX + b"%d" % number, bytes(100_000))
            return control.run("top", "--endpoints", first.endpoint).stdout

        text = eventually(flood_and_ask, lambda text: " limit set " in text)
        type_into_shell(text.splitlines()[-1])
        (use,) = admin.call(LimitListRequest(), LimitListResponse).limits
        assert (use.limit.prefix, use.limit.keys) == (PREFIX, 5000)
        assert use.limit.write_rate > 0

        third.kill()
        found = eventually(
            lambda: Control([web(first)]).json("top"),
            lambda found: found["members"] == ["node0", "node1"],
        )
        assert found["missing"][-1]["member"] == "node2"
        assert found["prefixes"][0]["prefix"] == b64encode(PREFIX).decode()
        assert found["addresses"][0]["address"] == "127.0.0.1"
