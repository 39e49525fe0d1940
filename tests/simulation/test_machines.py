"""Tests that simulated machines behave like real ones."""

from __future__ import annotations

import pytest

from tests.simulation.meetings import Meeting
from tests.simulation.quiet import quiet_log
from tests.simulation.world import World

pytestmark = pytest.mark.simulation


def test_a_store_is_rebuilt_from_a_copy_that_is_put_back_without_a_reboot() -> None:
    with quiet_log():
        scene = Meeting(World(1), founders=1, machines=1)
        (node,) = scene.nodes
        before = node.store
        node.crash(is_power_loss=False)
        # This copy includes all unsynced pages, so its store is still marked as open.
        copy = node.copied_disk()._replace(disk=node.disk)
        node.put_back(copy)
        node.start()
        scene.serve([node])
    assert node.store is not before
