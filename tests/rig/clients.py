"""Runs each client in a process of its own, and counts what it observes.

A client receives its `Caller` and its endpoints as arguments, and prints one `Observation` per line. It watches the
key ``quiet``, attaches the keys ``lease/NAME/*`` to leases, and reports "ready". Then it starts a "put" and a "get" in
each interval, without waiting for earlier calls. It reports "lease" when it loses a lease, and "watch" when the watch
delivers an event or fails. When its input closes, it waits for its outstanding calls and exits.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path

import msgspec

from bench.peers.build import build_program
from tests.rig.bystanders import Bystander, Observation, Observer, Spec
from tests.rig.cluster import Cluster
from tests.rig.conditions import commit
from tests.rig.judge import Counts
from tests.waiting import poll, wait_until
from zetcd.client import Client
from zetcd.messages.kv import PutRequest, TxnRequest

PROTOCOLS = ("clientv3", "JSON", "ZeroMQ")
_BYSTANDER = Spec(listed="listed/", watched=["quiet"])
_LISTED_KEYS = 10
#: A member with a fault is right to fail /readyz and /health, so their results are not compared.
_PROBES = ("/livez", "/metrics")
#: How long a watch may take to deliver an event once all members serve again. It covers gRPC's reconnection backoff.
_EVENT_SECONDS = 45


@dataclass(frozen=True)
class Caller:
    """One client's workload. Times are in seconds."""

    name: str = ""
    #: One of the `PROTOCOLS`, or "bystander".
    protocol: str = ""
    #: The numbers of the members that the client knows, in its order.
    members: tuple[int, ...] = ()
    interval: float = 1
    deadline: float = 10
    ttl: int = 15
    leases: int = 1
    #: Whether the client takes a new lease when it has lost one.
    replaces: bool = False
    #: Whether clientv3's watch requires a leader, as that of ``etcdctl watch`` does.
    needs_leader: bool = False


def callers(workload: Caller, **known: tuple[int, ...]) -> tuple[Caller, ...]:
    """Return a client of each protocol and a bystander for each of the named lists of members."""
    return tuple(
        replace(workload, name=f"{protocol}-{suffix}", protocol=protocol, members=members)
        for protocol in (*PROTOCOLS, "bystander")
        for suffix, members in known.items()
    )


class Clients:
    """The running clients of one cluster."""

    def __init__(
        self, specs: Sequence[Caller], cluster: Cluster, logs: Path, stack: ExitStack
    ) -> None:
        self._client = stack.enter_context(Client(cluster.endpoints, timeout=_EVENT_SECONDS))
        listed = (PutRequest(b"listed/%d" % number, b"") for number in range(_LISTED_KEYS))
        commit(self._client, TxnRequest(success=tuple(listed)))
        self._all = {each: _start(each, cluster, logs, stack) for each in specs}
        self.are_any = bool(specs)
        self._short_of_keys: set[Caller] = set()
        for spec, each in self._all.items():
            if isinstance(each, Bystander):
                each.wait_ready()
            else:
                wait_until(lambda each=each: each.seen("ready"), f"{spec.name} starts", 180)

    def finish(self) -> None:
        """Find out which watches and leases have survived, and wait for the outstanding calls."""
        commit(self._client, TxnRequest(success=(PutRequest(b"quiet", b""),)))
        poll(lambda: all(map(_watch_results, self._all.values())), _EVENT_SECONDS)
        for spec, each in self._all.items():
            keys = self._client.get_prefix(f"lease/{spec.name}/").count
            if not isinstance(each, Bystander) and keys < spec.leases:
                self._short_of_keys.add(spec)
        for each in self._all.values():
            each.end_input()
        for each in self._all.values():
            each.wait_calls()

    def write_times(self) -> list[float]:
        return [x.ended for each in self._all.values() for x in each.seen("put") if not x.error]

    def counts(self, since: float, until: float, *, is_last: bool) -> dict[str, Counts]:
        """Count what ended in a period. The last period is also charged with what `finish` found."""

        def within(each: Observer, *kinds: str) -> list[Observation]:
            return [x for x in each.seen(*kinds) if since <= x.ended < until]

        found = {}
        for spec, each in self._all.items():
            results = _watch_results(each)
            is_replacing = spec.replaces and each.seen("lease")
            lacks_key = is_last and spec in self._short_of_keys and not is_replacing
            found[spec.name] = replace(
                _count_calls(within(each, "put", "get", "list")),
                lost_leases=len(within(each, "lease")) or int(lacks_key),
                ended_watches=int(is_last and (not results or bool(results[0].error))),
                surprises=int(any(map(_is_surprising, within(each)))),
            )
            if isinstance(each, Bystander) and len(spec.members) == 1:
                found["probes"] = _count_calls(within(each, *_PROBES))
        return found


def _start(spec: Caller, cluster: Cluster, logs: Path, stack: ExitStack) -> Observer:
    nodes, output = [cluster.nodes[each] for each in spec.members], logs / f"{spec.name}.jsonl"
    urls, order = [each.client_url for each in nodes], msgspec.json.encode(spec)
    if spec.protocol == "bystander":
        process = Bystander(_BYSTANDER, urls, output)
    elif spec.protocol == "ZeroMQ":
        script = [sys.executable, "-P", Path(__file__).with_name("python_client.py"), order]
        endpoints = [each.endpoint for each in nodes]
        process = Observer([*script, *endpoints], output, **nodes[0].system.environment)
    else:
        process = Observer([build_program("clients"), order, *urls], output)
    stack.callback(process.close)
    return process


def _watch_results(observer: Observer) -> list[Observation]:
    """Return the events and errors, but not the empty responses, which only a bystander reports."""
    return [each for each in observer.seen("watch") if not each.surprise]


def _is_surprising(seen: Observation) -> bool:
    return bool(seen.surprise) or (
        seen.kind == "list" and not seen.error and seen.keys != _LISTED_KEYS
    )


def _count_calls(calls: list[Observation]) -> Counts:
    return Counts(calls=len(calls), failed_calls=sum(bool(each.error) for each in calls))
