"""Runs a few damage and repair simulations. Use `make sim REPAIR=1` to run more."""

from __future__ import annotations

import pytest

from tests.simulation.quiet import quiet_log
from tests.simulation.repair.accident import Accident, run_accident
from tests.simulation.world import World

pytestmark = [pytest.mark.simulation, pytest.mark.timeout(600)]

_SEEDS_MIN = 20


def test_a_repair_does_no_harm() -> None:
    missing = {"log kept", "log replaced", "may need a person", "read errors", "damaged store"}
    for seed in range(1, 200):
        try:
            with quiet_log():
                missing -= run_accident(seed).counts.keys()
        except BaseException as error:
            error.add_note(f"replay: make sim SEED={seed} REPAIR=1")
            raise
        if seed >= _SEEDS_MIN and not missing:
            break
    assert not missing


def test_a_suspected_store_is_not_given_up_on_the_reports_of_stopped_members() -> None:
    with quiet_log():
        assert {"suspected store", "log kept"} <= run_accident(262).counts.keys()


def test_a_member_that_boots_without_descriptors_starts_again() -> None:
    class BootWithoutDescriptors(Accident):
        def _strike(self, running):
            node = running[0]
            node.crash(is_power_loss=False)
            node.exhausted_until = self.world.now + 2.0
            node.start()

    with quiet_log(), World(1) as world:
        assert "failed boot" in BootWithoutDescriptors(world).run().counts


def test_the_same_seed_gives_the_same_accident() -> None:
    with quiet_log():
        assert run_accident(3).digest == run_accident(3).digest
