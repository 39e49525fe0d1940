"""Runs the operator simulator with a few seeds. Use `make suite NAME=sim-operator` to run more."""

import pytest

from tests.simulation.operator.run import Run, live

pytestmark = pytest.mark.simulation


@pytest.mark.parametrize("first", range(1, 101, 20))
def test_the_invariants_hold_under_random_faults(first):
    for seed in range(first, first + 20):
        print(f"make suite NAME=sim-operator SEED={seed}")
        live(Run(seed=seed))


@pytest.mark.parametrize("seed", [123, 692, 881, 1221])
def test_seeds_that_found_a_fault(seed):
    live(Run(seed=seed))


def test_a_seed_always_gives_the_same_run():
    runs = [Run(seed=3), Run(seed=3)]
    assert live(runs[0]) == live(runs[1])
    assert runs[0].lines == runs[1].lines
