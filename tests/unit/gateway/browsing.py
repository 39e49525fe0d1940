"""Prepares keys and leases for the console's queries, and reads the results page by page."""

from __future__ import annotations

import json

from tests.unit.gateway.auth.guarded_stage import ENABLE, GRANT, SCENE, GuardedStage
from zetcd.messages.kv import PutRequest
from zetcd.messages.lease import LeaseGrantRequest
from zetcd.messages.node import AuthChanged

LEASES = [LeaseGrantRequest(60, number) for number in (7, 8, 9)]
PUTS = [
    PutRequest(b"a/1", lease=7),
    PutRequest(b"a/2"),
    PutRequest(b"ab"),
    PutRequest(b"c/1", lease=7),
    PutRequest(b"c/2", lease=8),
]


def guarded(*changes):
    """Return a stage whose user can read the keys with prefix "a"."""
    stage = GuardedStage(*SCENE, GRANT, ENABLE, *LEASES, *PUTS, *changes)
    stage.step_node(AuthChanged(2))
    return stage


def pages(stage, call, request):
    while True:
        page = stage.ask(f"/v3/zetcd/{call}", request)
        assert len(json.dumps(page, separators=(",", ":"))) < 50_000
        yield page
        if "next" not in page:
            return
        request = request | {"start": page["next"]}
