"""Adds bystanders to a run, and counts what they observe in the same way as for the other clients."""

from __future__ import annotations

from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

from tests.layouts.deployment import Deployment
from tests.layouts.verdict import Counts
from tests.rig.bystanders import Bystander, Observation, Spec

_SPEC = Spec(listed="listed/", watched=["quiet"])
_LISTED_KEYS = 10
#: A member with a fault is right to fail /readyz and /health, so their results are not compared.
_COMPARED_PATHS = ("/livez", "/metrics")


class LayoutBystanders:
    """One bystander that knows only a member with the fault, and one that knows all members."""

    def __init__(self, cluster: Deployment, logs: Path, stack: ExitStack) -> None:
        for number in range(_LISTED_KEYS):
            cluster.insist(0, "kv/put", key=f"{_SPEC.listed}{number}".encode())
        urls = [f"http://{each}" for each in cluster.endpoints]
        self._all: dict[str, Bystander] = {}
        for suffix, endpoints in cluster.layout.endpoint_choices(urls).items():
            name = f"bystander-{suffix}"
            self._all[name] = Bystander(_SPEC, endpoints, logs / f"{name}.jsonl")
            stack.callback(self._all[name].close)
            self._all[name].wait_ready()

    def have_watch_results(self) -> bool:
        return all(map(_watch_results, self._all.values()))

    def finish(self) -> dict[str, Counts]:
        """Wait for the outstanding calls, and return the counts of each bystander and of the probes."""
        for each in self._all.values():
            each.finish()
        probes = _count_calls(self._all["bystander-one"].seen(*_COMPARED_PATHS))
        return {name: _count(each) for name, each in self._all.items()} | {"probes": probes}


def _watch_results(bystander: Bystander) -> list[Observation]:
    return [each for each in bystander.seen("watch") if each.error or each.keys]


def _count(bystander: Bystander) -> Counts:
    results = _watch_results(bystander)
    has_wrong_list = any(each.keys != _LISTED_KEYS for each in bystander.lists())
    return replace(
        _count_calls(bystander.seen("list")),
        ended_watches=int(not results or bool(results[0].error)),
        surprises=int(has_wrong_list or any(each.surprise for each in bystander.seen())),
    )


def _count_calls(calls: list[Observation]) -> Counts:
    return Counts(
        calls=len(calls),
        failed_calls=sum(bool(each.error) for each in calls),
        slowest_seconds=max(each.ended - each.began for each in calls),
    )
