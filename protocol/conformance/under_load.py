"""Tests that clients which always have writes in flight leave a failed member in time to keep a lease of 15 s.

The members run in network namespaces, which requires root privileges.
"""

from __future__ import annotations

import asyncio
import contextlib
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, Final, NamedTuple

import psutil

from bench.systems.member import MemberProcess, founder_flags
from bench.systems.network import Machine, Network
from protocol.conformance.driver import Driver
from protocol.conformance.matrix import built
from protocol.conformance.party import PATIENCE_SECONDS, insist
from protocol.conformance.play import Failed
from tests.integration.cluster import Cluster
from zetcd.client import AsyncClient

FAULTS: Final = ("partitioned", "frozen", "vanished")
_TTL_SECONDS: Final = 15
#: Longer than the TTL, so that a client cannot pass by waiting for its writes to time out.
_TIMEOUT_MS: Final = 20_000
_WRITES_PER_SECOND: Final = 4


class Member(NamedTuple):
    """A running member of zetcd or etcd."""

    machine: Machine
    pid: int
    #: The member's client URLs, keyed by scheme.
    urls: dict[str, str]


@contextlib.contextmanager
def _zetcd(directory: Path, machines: list[Machine]) -> Iterator[list[Member]]:
    with Cluster(directory, machines=machines) as cluster:
        members = []
        for node, machine in zip(cluster.nodes, machines, strict=True):
            assert node.process is not None
            urls = {"tcp": node.endpoint, "http": f"http://{node.host}:{node.client_port}"}
            members.append(Member(machine, node.process.pid, urls))
        yield members


@contextlib.contextmanager
def _etcd(program: str, directory: Path, machines: list[Machine]) -> Iterator[list[Member]]:
    peer_urls = {each.address: f"http://{each.address}:2380" for each in machines}
    with contextlib.ExitStack() as stack:
        members = []
        for machine in machines:
            url = f"http://{machine.address}:2379"
            command = [*machine.prefix, program, *founder_flags(machine.address, peer_urls, url)]
            command += ["--data-dir", str(directory / machine.address), "--log-level", "fatal"]
            process = stack.enter_context(MemberProcess(command, directory / "log"))
            members.append(Member(machine, process.pid, {"http": url}))
        yield members


@contextlib.contextmanager
def _failing(fault: str, network: Network, members: list[Member]) -> Iterator[None]:
    """Apply a fault to the first member."""
    victim, *others = members
    with contextlib.ExitStack() as stack:
        stack.callback(network.heal)
        if fault == "partitioned":
            for other in others:
                network.cut(victim.machine, other.machine)
        elif fault == "vanished":
            network.isolate(victim.machine)
        else:
            parent = psutil.Process(victim.pid)
            for process in (parent, *parent.children(recursive=True)):
                process.suspend()
                stack.callback(process.resume)
        yield


async def _followers_first(members: list[Member]) -> list[Member]:
    """Wait until all members serve, and put the leader last, because an election would extend every lease."""
    leads = {}
    for member in members:
        async with AsyncClient(member.urls["http"], timeout=PATIENCE_SECONDS) as client:
            await client.get("any")
            leads[member.pid] = (await client.status()).leader == client.member_id
    return sorted(members, key=lambda member: leads[member.pid])


async def _load(driver: Driver, name: str, observer: AsyncClient) -> str:
    """Write for longer than the TTL while holding a lock, and return what went wrong, or ""."""
    writes: dict[str, asyncio.Future[dict[str, Any]]] = {}
    for number in range((_TTL_SECONDS + 2) * _WRITES_PER_SECOND):
        key = f"{name}-writes/{number}"
        writes[key] = driver.tell("put", key=key, value="")
        await asyncio.sleep(1 / _WRITES_PER_SECOND)
    is_held = (await insist(driver, "is_held", key=name))["held"]
    if not is_held or not (await observer.get_prefix(f"{name}/")).kvs:
        return "the lock was lost"
    answers = await asyncio.wait_for(asyncio.gather(*writes.values()), PATIENCE_SECONDS)
    stored = {kv.key.decode() for kv in (await observer.get_prefix(f"{name}-writes/")).kvs}
    for key, answer in zip(writes, answers, strict=True):
        is_unknown = answer.get("error", {}).get("outcome") == "unknown"
        if not is_unknown and ("ok" in answer) != (key in stored):
            return f"the store contradicts the result of writing {key}: {answer}"
    return "" if "ok" in answers[-1] else f"the last write failed: {answers[-1]}"


async def _trial(
    fault: str, network: Network, members: list[Member], clients: dict[str, Sequence[str]]
) -> int:
    members = await _followers_first(members)
    async with contextlib.AsyncExitStack() as stack:
        observer = AsyncClient(members[-1].urls["http"], timeout=PATIENCE_SECONDS)
        stack.callback(observer.close)
        drivers = {}
        for language, command in clients.items():
            for scheme in members[0].urls if language == "python" else ["tcp"]:
                driver = drivers[f"{fault}-{language}-{scheme}"] = await Driver.start(command)
                stack.push_async_callback(driver.stop)
                endpoints = [member.urls[scheme] for member in members]
                await insist(driver, "open", endpoints=endpoints, timeout_ms=_TIMEOUT_MS)
        await asyncio.gather(
            *(insist(each, "lock", key=name, ttl=_TTL_SECONDS) for name, each in drivers.items())
        )
        # The worst moment for a fault is just before a renewal.
        await asyncio.sleep(_TTL_SECONDS / 3 - 1)
        with _failing(fault, network, members):
            reasons = await asyncio.gather(
                *(_load(each, name, observer) for name, each in drivers.items())
            )
    for name, reason in zip(drivers, reasons, strict=True):
        print(f"{'FAILED' if reason else 'ok':8}{name:28}{reason}", flush=True)
    return sum(map(bool, reasons))


def load_all(clients: dict[str, Sequence[str]], etcd: str = "") -> int:
    """Run every fault against the clients that can be built, and return the number of failures.

    If ``etcd`` is the path of etcd, it takes the place of zetcd. Call this function through `in_own_process`.
    """
    reasons = {language: asyncio.run(built(command)) for language, command in clients.items()}
    for language, reason in reasons.items():
        if reason.startswith("skipped"):
            print(f"{language}: {reason}", flush=True)
        elif reason:
            raise Failed(f"{language}: {reason}")
    clients = {language: each for language, each in clients.items() if not reasons[language]}
    with tempfile.TemporaryDirectory(prefix="zetcd-") as name, Network() as network:
        directory, machines = Path(name), [network.machine() for _ in range(3)]
        with _etcd(etcd, directory, machines) if etcd else _zetcd(directory, machines) as members:
            return sum(asyncio.run(_trial(fault, network, members, clients)) for fault in FAULTS)
