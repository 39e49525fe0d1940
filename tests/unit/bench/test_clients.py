"""Tests that the results table compares each client with clientv3 from the same round."""

from __future__ import annotations

from bench.experiments.clients import REFERENCE, table
from bench.results import Report


def rounds(*answers: int) -> list[Report]:
    return [Report(measured=each, seconds=2.0, cpu_seconds=0.5) for each in answers]


def test_ratios_are_taken_within_rounds() -> None:
    clients = {REFERENCE: rounds(1000, 2000, 4000), "Go": rounds(5000, 8000, 4000)}
    assert table({("put", 100): clients}).splitlines()[2:] == [
        "| put | 100 | clientv3, etcd | 1,000 | 1 | 250.0 | 25 |",
        "| put | 100 | Go | 2,500 | 4.00 [1.00 to 5.00] | 100.0 | 25 |",
    ]
