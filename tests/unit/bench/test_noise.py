"""Tests that background noise on the machine is measured before, during and after a run."""

from __future__ import annotations

from bench.noise import NoiseMeter
from bench.results import Noise


def test_every_look_is_compared_to_the_fastest() -> None:
    meter = NoiseMeter()
    assert meter.noise == Noise()
    with meter.watching():
        pass
    seen = (meter.noise.slowness_before, meter.noise.slowness_meanwhile, meter.noise.slowness_after)
    assert min(seen) >= 1.0
    assert meter.noise.steal_seconds >= 0
    assert min(meter.noise.ready_before, meter.noise.ready_after) >= 0
