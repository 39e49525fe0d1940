"""Tests client failover on a real cluster by restarting the members that the client is connected to.

The client repeatedly writes to a key while watching it. At the end, the test compares the client's results with the
store's history and checks that:

    - no put failed while members were being stopped with SIGTERM, as in a rolling restart
    - the watch delivered every change exactly once and in order, with no extra events
    - every acknowledged put is in the history at the revision given in its response
    - no put that failed with the outcome "none" is in the history
"""

from __future__ import annotations

import asyncio
import tempfile
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Final

import psutil

from protocol.conformance.driver import Driver
from protocol.conformance.matrix import built
from protocol.conformance.play import Failed
from tests.integration.cluster import Cluster, Node, wait_until
from zetcd.client import Client

#: Number of concurrent puts.
WRITERS: Final = 4
#: Number of puts that must succeed before a member is stopped or killed, and again afterward.
PUTS: Final = 100
#: Timeout in seconds for each phase of the test, including any elections.
PATIENCE_SECONDS: Final = 60.0
_TIMEOUT_MS: Final = 30_000


class Trial:
    """Runs the failover test for one client and records the results that it reports."""

    def __init__(self, driver: Driver, cluster: Cluster, key: str) -> None:
        self._driver = driver
        self._cluster = cluster
        self._key = key
        #: The response to each put, keyed by the value written.
        self._answers: dict[str, dict[str, Any]] = {}
        self._succeeded = 0
        self._progress = asyncio.Event()
        #: The revisions that the watch has delivered.
        self._seen: list[int] = []
        self._is_over = False
        self._reader: asyncio.Task[None]

    async def run(self) -> str:
        """Restart a follower and the leader, first gracefully and then by killing them, and return a summary.

        Raises:
            Failed: the client behaved incorrectly.
        """
        await self._tell("open", endpoints=self._cluster.endpoints, timeout_ms=_TIMEOUT_MS)
        await self._tell("watch", key=self._key)
        writers = [asyncio.create_task(self._write(number)) for number in range(WRITERS)]
        self._reader = asyncio.create_task(self._read())
        try:
            await self._restart_members(Node.stop)
            for value, answer in self._answers.items():
                if "error" in answer:
                    raise Failed(f"{value} failed in a rolling restart: {answer['error']}")
            await self._restart_members(Node.kill)
            self._is_over = True
            await asyncio.gather(*writers)
            history = await asyncio.to_thread(self._history)
            await self._wait(self._has_seen(max(history.values())), "the watch brings everything")
            seen = list(self._seen)
            if seen[-1] > max(history.values()):
                # A put with an unknown outcome was applied after the history was read.
                later = await asyncio.to_thread(self._history)
                history = {value: at for value, at in later.items() if at <= seen[-1]}
        finally:
            for task in (*writers, self._reader):
                task.cancel()
        fault = fault_of(history, seen, self._answers)
        if fault:
            raise Failed(fault)
        unknown = sum("error" in answer for answer in self._answers.values())
        return f"{len(history)} events, {unknown} puts that failed"

    async def _restart_members(self, end: Callable[[Node], object]) -> None:
        for must_lead in (False, True):
            await self._wait(self._progressed(PUTS), "the client writes")
            node = await asyncio.to_thread(self._choose, must_lead=must_lead)
            await asyncio.to_thread(end, node)
            role = "leader" if must_lead else "follower"
            await self._wait(self._progressed(PUTS), f"the client writes without its {role}")
            await asyncio.to_thread(node.start_serving)

    async def _tell(self, do: str, **arguments: object) -> dict[str, Any]:
        answer = await self._driver.tell(do, **arguments)
        if "ok" not in answer:
            raise Failed(f"{do}: the client says {answer['error']}")
        found: dict[str, Any] = answer["ok"]
        return found

    async def _write(self, writer: int) -> None:
        number = 0
        while not self._is_over:
            number += 1
            value = f"{writer}-{number}"
            answer = await self._driver.tell("put", key=self._key, value=value)
            if "ok" not in answer and "outcome" not in answer["error"]:
                raise Failed(f"put: {answer['error']}")
            self._answers[value] = answer
            self._succeeded += "ok" in answer
            self._progress.set()

    async def _read(self) -> None:
        try:
            while True:
                found = await self._tell("events", count=1)
                self._seen += [int(event["revision"]) for event in found["events"]]
                self._progress.set()
        finally:
            self._progress.set()

    async def _wait(self, condition: Callable[[], bool], what: str) -> None:
        try:
            async with asyncio.timeout(PATIENCE_SECONDS):
                while not condition():
                    if self._reader.done():
                        self._reader.result()
                    self._progress.clear()
                    await self._progress.wait()
        except TimeoutError:
            raise Failed(f"not within {PATIENCE_SECONDS:g} s: {what}") from None

    def _progressed(self, puts: int) -> Callable[[], bool]:
        target = self._succeeded + puts
        return lambda: self._succeeded >= target

    def _has_seen(self, revision: int) -> Callable[[], bool]:
        return lambda: bool(self._seen) and self._seen[-1] >= revision

    def _choose(self, *, must_lead: bool) -> Node:
        """Return the member that the client is using, after making it the leader or a follower as requested."""
        while True:
            node, leader = self._used(), self._cluster.leader()
            if (leader is node) is must_lead:
                return node
            others = (each for each in self._cluster.nodes if each is not node)
            self._cluster.move_leader(node if must_lead else next(others))

    def _used(self) -> Node:
        """Return the member that the driver is connected to, waiting if it is currently switching members."""
        found: list[Node] = []

        def is_connected() -> bool:
            ports = self._ports()
            found.extend(node for node in self._cluster.nodes if node.native_port in ports)
            return bool(found)

        wait_until(is_connected, "the client is connected to a member")
        return found[0]

    def _ports(self) -> set[int]:
        driver = psutil.Process(self._driver.pid)
        connections = [
            connection
            for process in (driver, *driver.children(recursive=True))
            for connection in process.net_connections("tcp")
            if connection.status == psutil.CONN_ESTABLISHED
        ]
        return {connection.raddr.port for connection in connections}

    def _history(self) -> dict[str, int]:
        """Read the key's history from the store, and return a mapping from each value to its revision."""
        found: dict[str, int] = {}
        with Client(self._cluster.endpoints, timeout=PATIENCE_SECONDS) as client:
            last = client.get(self._key.encode()).kvs[0].mod_revision
            with client.watch(self._key.encode(), start_revision=1) as watch:
                for event in watch.events():
                    found[event.kv.value.decode()] = event.kv.mod_revision
                    if event.kv.mod_revision >= last:
                        break
        return found


def fault_of(history: dict[str, int], seen: list[int], answers: dict[str, dict[str, Any]]) -> str:
    """Describe how a client's results contradict the store's history, or return "" if they do not.

    Args:
        history: the value and revision of every change, in order.
        seen: the revisions that the watch delivered.
        answers: the response to each put, keyed by the value written.
    """
    revisions = list(history.values())
    if seen != revisions:
        lost, repeated = sorted(set(revisions) - set(seen)), len(seen) - len(set(seen))
        return f"the watch lost {len(lost)} events {lost[:5]}, repeated {repeated}, or changed their order"
    for value, answer in answers.items():
        if "ok" in answer:
            if history.get(value) != int(answer["ok"]["revision"]):
                return f"{value} was acknowledged, and the history has {history.get(value)}"
        elif answer["error"]["outcome"] == "none" and value in history:
            return f"{value} failed with the outcome none, and it has happened"
    return ""


async def fail_over(driver: Driver, cluster: Cluster, name: str) -> tuple[bool, str]:
    """Return whether a client passes the failover test, along with a summary or the reason for the failure."""
    try:
        return True, await Trial(driver, cluster, f"fail-over/{name}").run()
    except Failed as failure:
        return False, str(failure)
    finally:
        driver.tell("close")


async def try_all(clients: dict[str, Sequence[str]]) -> int:
    """Test each client against the same cluster, print the results, and return the number of failures."""
    failed = 0
    with (
        tempfile.TemporaryDirectory(prefix="zetcd-") as directory,
        Cluster(Path(directory)) as cluster,
    ):
        for name, command in clients.items():
            reason = await built(command)
            if reason:
                print(f"{name}: {reason}", flush=True)
                failed += not reason.startswith("skipped")
                continue
            driver = await Driver.start(command)
            has_passed, summary = await fail_over(driver, cluster, name)
            await driver.stop()
            failed += not has_passed
            print(f"{'ok' if has_passed else 'FAILED':8}{name:12}{summary}", flush=True)
    return failed
