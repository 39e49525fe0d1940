"""Fills a store with pod-like values, overwrites them repeatedly, and measures the resulting costs."""

from __future__ import annotations

import asyncio
import json
import os
import resource
import shutil
import subprocess
import sys
import time
from collections.abc import Iterable, Sequence
from contextlib import ExitStack, suppress
from pathlib import Path
from random import Random
from typing import Final, NamedTuple

from bench.large_store.member import STEP_SECONDS_MAX, Member, System
from zetcd.client import AsyncClient, Client
from zetcd.client.requests import Request, Response
from zetcd.errors import Compacted, Timeout, TimeoutDueToConnectionLost, UnknownOutcome
from zetcd.messages.kv import CompactionRequest, PutRequest, TxnRequest

#: Number of puts per transaction during the initial load.
_LOAD_PUTS: Final = 50
#: Number of puts sent concurrently during the churn phase.
_CHURN_PUTS: Final = 10
_REPEATS_MAX: Final = 20
_PROGRESS_SECONDS: Final = 10.0
#: Kubernetes compacts six times in half an hour, each time up to the revision that was current at the previous
#: compaction.
_COMPACTIONS: Final = 6
#: Number of distinct values, chosen so that they do not all fit in a compressor's window.
_VALUES: Final = 2_003
_FIELDS: Final = ("name", "image", "mountPath", "reason", "lastTransitionTime", "resources")


class Plan(NamedTuple):
    """The benchmark settings that apply to every store."""

    churn_seconds: float
    puts_per_second: int
    etcdctl: Path


class Costs(NamedTuple):
    """The measured costs of one store. Times are in CPU seconds."""

    quota_bytes: float
    file_bytes: float
    file_bytes_max: float
    memory_bytes: float
    start: float
    catch_up: float
    snapshot: float
    restore: float


def pods() -> list[bytes]:
    """Return values of 2 to 10 KB that, like real pods, compress by a factor of about four with zstd."""
    rng, values = Random(1), []
    for _ in range(_VALUES):
        parts = [
            {
                f"f:{field}": {
                    "uid": rng.randbytes(17).hex(),
                    "operation": "Update",
                    "apiVersion": "v1",
                }
            }
            for field in rng.choices(_FIELDS, k=rng.randint(19, 92))
        ]
        values.append(json.dumps(parts).encode())
    return values


def _key(number: int) -> bytes:
    return b"/registry/pods/namespace-%03d/pod-%08d" % (number % 500, number)


class Run:
    """Runs the benchmark steps for one system and one store size."""

    def __init__(self, system: System, keys: int, plan: Plan, directory: Path) -> None:
        """Set up a run in ``directory``, which must be empty."""
        self._system, self._keys, self._plan, self._directory = system, keys, plan, directory
        self._values = pods()
        self._members = ExitStack()
        self._first = self._member("first")
        self._next_progress = 0.0
        self._quota_bytes = 0

    def start(self) -> None:
        """Start the member."""
        self._first.start()
        self._first.wait(lambda client: client.put(b"/serving", b""))

    def close(self) -> None:
        """Stop all members."""
        self._members.close()

    async def load(self) -> None:
        """Put every key once."""
        async with AsyncClient(self._first.client_url, timeout=600.0) as client:
            for low in range(0, self._keys, _LOAD_PUTS):
                self._say(f"loaded {low:,}", is_progress=True)
                numbers = range(low, min(low + _LOAD_PUTS, self._keys))
                puts = tuple(PutRequest(_key(n), self._values[n % _VALUES]) for n in numbers)
                await self._write(client, TxnRequest(success=puts))
            self._quota_bytes = (await client.status()).db_size_in_use

    async def churn(self) -> None:
        """Repeatedly overwrite values and compact the store, and then kill the member."""
        rng, plan = Random(2), self._plan
        pause = _CHURN_PUTS / plan.puts_per_second
        total = max(_COMPACTIONS, int(plan.churn_seconds / pause))
        began, earlier = time.monotonic(), 0
        async with AsyncClient(self._first.client_url, timeout=600.0) as client:
            for done in range(1, total + 1):
                self._say(f"churn, {done / total:.0%}", is_progress=done > 1)
                keys = [_key(rng.randrange(self._keys)) for _ in range(_CHURN_PUTS)]
                puts = [PutRequest(key, rng.choice(self._values)) for key in keys]
                await asyncio.gather(*(self._write(client, each) for each in puts))
                if done % (total // _COMPACTIONS) == 0:
                    if earlier:
                        # An earlier attempt may have succeeded even though it timed out.
                        with suppress(Compacted):
                            await self._write(client, CompactionRequest(earlier))
                    earlier = (await client.status()).header.revision
                await asyncio.sleep(max(0.0, began + done * pause - time.monotonic()))
        self._say(f"churn took {time.monotonic() - began:.0f} s")
        await asyncio.to_thread(self._first.kill)

    def measure(self) -> Costs:
        """Measure the steps that follow the churn phase, and then remove all files."""
        first = self._first
        sizes = (self._quota_bytes, first.file_bytes(), first.file_bytes_max)
        start, snapshot, catch_up = self._crash(first), self._save(first), self._join(first)
        first.kill()
        shutil.rmtree(first.data_dir)
        restore = self._restore()
        self.close()
        shutil.rmtree(self._directory)
        return Costs(*sizes, first.memory_bytes_max, start, catch_up, snapshot, restore)

    def _member(self, name: str) -> Member:
        history = int(self._plan.churn_seconds * self._plan.puts_per_second)
        member = Member(
            self._system, self._directory, name, 2**31 + 16_384 * (self._keys + history)
        )
        self._members.callback(member.kill)
        return member

    def _say(self, text: str, *, is_progress: bool = False) -> None:
        if not is_progress or time.monotonic() >= self._next_progress:
            self._next_progress = time.monotonic() + _PROGRESS_SECONDS
            sys.stderr.write(f"{self._system.name}, {self._keys:,} values: {text}\n")

    async def _write(self, client: AsyncClient, request: Request) -> Response:
        """Send a write and retry it on timeout, which can happen on either system during a compaction."""
        for _ in range(_REPEATS_MAX):
            try:
                return await client.call_any(request)
            except (Timeout, TimeoutDueToConnectionLost, UnknownOutcome) as error:
                self._say(f"repeating a write: {error}")
        return await client.call_any(request)

    def _crash(self, member: Member) -> float:
        """Return the CPU time needed to start the member after a simulated operating system crash."""
        self._say("start after a crash")
        marker = member.data_dir / "db" / "trust"
        if marker.exists():
            marker.write_text("another-boot 0 0 0")
        _evict(member.data_dir.rglob("*"))
        before = member.cpu_seconds()
        member.start()
        member.wait(self._has_all)
        return member.cpu_seconds() - before

    def _has_all(self, client: Client) -> bool:
        return client.get_prefix(b"/registry/", count_only=True).count == self._keys

    def _save(self, member: Member) -> float:
        """Return the member's CPU time for saving a snapshot. Both systems use the same client."""
        self._say("snapshot")
        before = member.cpu_seconds()
        flags = [f"--endpoints={member.client_url}", f"--command-timeout={STEP_SECONDS_MAX:.0f}s"]
        _run([str(self._plan.etcdctl), *flags, "snapshot", "save", str(self._directory / "saved")])
        return member.cpu_seconds() - before

    def _join(self, leader: Member) -> float:
        """Return the combined CPU time that the leader and a new learner use while the learner catches up."""
        self._say("catch-up")
        learner, before = self._member("learner"), leader.cpu_seconds()
        leader.wait(lambda client: client.member_add([learner.peer_url], is_learner=True))
        with leader.client() as client:
            revision = client.put(b"/serving", b"").header.revision
        learner.start(leader)
        learner.wait(lambda client: client.status().header.revision >= revision)
        seconds = leader.cpu_seconds() - before + learner.cpu_seconds()
        learner.kill()
        shutil.rmtree(learner.data_dir)
        return seconds

    def _restore(self) -> float:
        """Return the CPU time needed to restore a snapshot and start the restored member."""
        self._say("restore")
        member, saved = self._member("restored"), str(self._directory / "saved")
        seconds = _run([*self._system.utl, "snapshot", "restore", saved, *member.identity()])
        member.start()
        member.wait(self._has_all)
        return seconds + member.cpu_seconds()


async def prepare(runs: Sequence[Run]) -> None:
    """Run the load and churn phases for all stores concurrently, since these phases are not timed."""
    await asyncio.gather(*(run.load() for run in runs))
    await asyncio.gather(*(run.churn() for run in runs))


def _evict(paths: Iterable[Path]) -> None:
    """Evict files from the page cache."""
    for path in filter(Path.is_file, paths):
        with path.open("rb") as file:
            os.fsync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def _run(command: Sequence[str]) -> float:
    """Run a command and return its CPU time in seconds."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    done = subprocess.run(
        command, capture_output=True, text=True, check=False, timeout=STEP_SECONDS_MAX
    )
    if done.returncode:
        raise RuntimeError(f"{' '.join(command)} failed:\n{done.stderr[-2000:]}")
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime
