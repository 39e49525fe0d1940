"""Tests that earlier releases can read logs with fences, so a client timeout does not prevent a rollback."""

from __future__ import annotations

import pytest

from tests.compatibility import released
from tests.simulation.released_wire import counterpart
from zetcd.messages.fence import WRITE_ID, Fence
from zetcd.messages.kv import PutRequest
from zetcd.messages.node import ActorRole, Origin, ProposalBatch


@pytest.mark.parametrize("requests", [(), (PutRequest(b"a"),)])
def test_a_released_version_skips_write_ids_and_fences(requests):
    if not released.is_in_history():
        pytest.skip(f"{released.REVISION} is not in this clone's history")
    origin = Origin(1, ActorRole.GATEWAY, 0, 1)
    write_ids = WRITE_ID.pack(7, 1, 1) * len(requests)
    batch = ProposalBatch(origin, 1, requests, write_ids=write_ids, fences=(Fence(7, 5),))
    assert [each.key for each in counterpart(batch).requests] == [each.key for each in requests]
