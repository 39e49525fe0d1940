"""Fills a store with pod-like values, overwrites them repeatedly, and measures the resulting costs."""

from __future__ import annotations

import asyncio
import json
import os
import shutil
import subprocess
import sys
import threading
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from random import Random
from typing import Final, NamedTuple

from bench import tls
from bench.guard import Directory
from bench.large_store.store import STEP_SECONDS_MAX, Store, System
from bench.systems.device import Device
from zetcd.client import AsyncClient
from zetcd.client.requests import Request, Response
from zetcd.errors import Compacted, Timeout, TimeoutDueToConnectionLost, UnknownOutcome, ZetcdError
from zetcd.messages.kv import CompactionRequest, PutRequest, TxnRequest

#: Number of puts per transaction during the initial load. With larger transactions, etcd would log too few entries to
#: take a snapshot, and its new member would have to replay the whole log.
_LOAD_PUTS: Final = 10
_LOAD_CLIENTS: Final = 4
#: The pause between the puts that are timed during a catch-up and a snapshot.
_PUT_PAUSE_SECONDS: Final = 0.02
#: Disk space to allow per value.
_DISK_BYTES: Final = 40_000
#: Number of puts sent concurrently during the churn phase.
_CHURN_PUTS: Final = 10
_REPEATS_MAX: Final = 20
_PROGRESS_SECONDS: Final = 10.0
#: Kubernetes compacts six times in half an hour, each time up to the revision that was current at the previous
#: compaction.
_COMPACTIONS: Final = 6
#: How often the churn is interrupted for a measurement.
_MOMENTS: Final = 3
#: Number of distinct values, chosen so that they do not all fit in a compressor's window.
_VALUES: Final = 2_003
_FIELDS: Final = ("name", "image", "mountPath", "reason", "lastTransitionTime", "resources")


class Plan(NamedTuple):
    """The benchmark settings that apply to every store."""

    churn_seconds: float
    puts_per_second: int
    etcdctl: Path
    #: The bandwidth of the members' disks during the timed steps, or 0 to use the machine's own disk.
    disk_bytes_per_second: float = 0


class Sizes(NamedTuple):
    """The space that one store uses, in bytes."""

    quota: float
    files: float
    files_max: float
    memory_max: float
    heap_max: float


class Times(NamedTuple):
    """Elapsed seconds."""

    start: float
    catch_up: float
    snapshot: float
    restore: float
    #: The latency of the puts that were sent during the catch-up and the snapshot.
    put_median: float
    put_p99: float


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
        self._logs = Directory("logs", directory)
        self._values = pods()
        self._members = ExitStack()
        self._devices: list[Device] = []
        self._disk, self._learner_disk = self._new_disk("disk"), self._new_disk("learner-disk")
        self._first = self._member(self._disk / "first")
        self._revision = 0
        self._put_seconds: list[float] = []
        self._next_progress = 0.0
        self._quota_bytes = 0
        self._rng = Random(2)
        #: The groups of puts that the churn has sent, and the revision up to which it compacts next.
        self._churned = self._compact_revision = 0

    def start(self) -> None:
        """Start the member."""
        self._first.start()
        self._first.wait(lambda client: client.put(b"/serving", b""))

    def close(self) -> None:
        """Stop all members, and remove their devices."""
        self._members.close()

    async def load(self) -> None:
        """Put every key once, and then kill the member."""
        lows = iter(range(0, self._keys, _LOAD_PUTS))

        async def put_some() -> None:
            for low in lows:
                self._say(f"loaded {low:,}", is_progress=True)
                numbers = range(low, min(low + _LOAD_PUTS, self._keys))
                puts = tuple(PutRequest(_key(n), self._values[n % _VALUES]) for n in numbers)
                await self._write(client, TxnRequest(success=puts))

        async with self._client() as client:
            await asyncio.gather(*(put_some() for _ in range(_LOAD_CLIENTS)))
            status = await client.status()
        self._quota_bytes, self._revision = status.db_size_in_use, status.header.revision
        await asyncio.to_thread(self._first.kill)

    async def churn(self, seconds: float) -> None:
        """Continue to overwrite values and compact the store for ``seconds``, and then kill the member."""
        rng, plan = self._rng, self._plan
        pause = _CHURN_PUTS / plan.puts_per_second
        total = max(1, int(seconds / pause))
        per_compaction = max(1, int(plan.churn_seconds / pause / _COMPACTIONS))
        began = time.monotonic()
        async with self._client() as client:
            for done in range(1, total + 1):
                self._say(f"churn, {done / total:.0%}", is_progress=done > 1)
                keys = [_key(rng.randrange(self._keys)) for _ in range(_CHURN_PUTS)]
                puts = [PutRequest(key, rng.choice(self._values)) for key in keys]
                await asyncio.gather(*(self._write(client, each) for each in puts))
                self._churned += 1
                if self._churned % per_compaction == 0:
                    await self._compact(client)
                await asyncio.sleep(max(0.0, began + done * pause - time.monotonic()))
            self._revision = (await client.status()).header.revision
        self._say(f"churn took {time.monotonic() - began:.0f} s")
        await asyncio.to_thread(self._first.kill)

    async def _compact(self, client: AsyncClient) -> None:
        if self._compact_revision:
            # An earlier attempt may have succeeded even though it timed out.
            with suppress(Compacted):
                await self._write(client, CompactionRequest(self._compact_revision))
        self._compact_revision = (await client.status()).header.revision

    def sizes(self) -> Sizes:
        """Return the space that the first member uses now, and has used at its peak."""
        first = self._first
        peaks = (first.file_bytes_max, first.memory_bytes_max, first.heap_bytes_max)
        return Sizes(self._quota_bytes, first.file_bytes(), *peaks)

    def measure(self) -> Times:
        """Time each way of getting back into service. The member must be stopped, and is stopped afterward."""
        first, saved = self._first, self._disk / "saved"
        self._put_seconds.clear()
        start, catch_up, snapshot = self._crash(first), self._join(first), self._save(first, saved)
        first.kill()
        restore = self._restore(saved)
        saved.unlink()
        puts = sorted(self._put_seconds) or [0.0]
        percentiles = (puts[len(puts) // 2], puts[len(puts) * 99 // 100])
        return Times(start, catch_up, snapshot, restore, *percentiles)

    def _client(self) -> AsyncClient:
        url = self._first.client_url
        return AsyncClient(url, timeout=600.0, options=tls.client_options(url))

    def _new_disk(self, name: str) -> Path:
        path = self._directory / name
        path.mkdir()
        if self._plan.disk_bytes_per_second:
            device = Device(path, size_bytes=2**32 + _DISK_BYTES * self._records())
            self._devices.append(self._members.enter_context(device))
        return path

    def _records(self) -> int:
        return self._keys + int(self._plan.churn_seconds * self._plan.puts_per_second)

    def _member(self, data_dir: Path) -> Store:
        member = Store(self._system, data_dir, self._logs, 2**31 + 16_384 * self._records())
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

    @contextmanager
    def _timed(self, step: str) -> Iterator[list[float]]:
        """Limit the disks while a block runs. The list that is yielded receives the elapsed seconds."""
        self._say(step)
        for device in self._devices:
            device.slow(bytes_per_second=self._plan.disk_bytes_per_second)
        began, seconds = time.monotonic(), []
        try:
            yield seconds
        finally:
            seconds.append(time.monotonic() - began)
            for device in self._devices:
                device.heal()
        self._say(f"{step} took {seconds[0]:.1f} s")

    @contextmanager
    def _putting(self, member: Store) -> Iterator[None]:
        """Send small puts while a block runs, and record their latency."""
        stop = threading.Event()

        def put() -> None:
            with member.client() as client:
                client.status()
                while not stop.wait(_PUT_PAUSE_SECONDS):
                    began, seconds = time.monotonic(), float("inf")
                    with suppress(ZetcdError):
                        client.put(b"/serving", b"")
                        seconds = time.monotonic() - began
                    self._put_seconds.append(seconds)

        thread = threading.Thread(target=put)
        thread.start()
        try:
            yield
        finally:
            stop.set()
            thread.join()

    def _crash(self, member: Store) -> float:
        """Time a start after a simulated power loss, until the first linearizable read."""
        marker = member.data_dir / "db" / "trust"
        if marker.exists():
            marker.write_text("another-boot 0 0 0")
        _evict(member.data_dir.rglob("*"))
        with self._timed("start after a power loss") as seconds:
            member.start()
            member.wait_for_read(self._revision)
        self._check_count(member)
        return seconds[0]

    def _check_count(self, member: Store) -> None:
        with member.client() as client:
            count = client.get_prefix(b"/registry/", count_only=True).count
        if count != self._keys:
            raise RuntimeError(f"{member.name} has {count:,} of {self._keys:,} values")

    def _join(self, leader: Store) -> float:
        """Time a new learner from its start until it can serve the leader's revision."""
        learner = self._member(self._learner_disk / "learner")
        leader.wait(lambda client: client.member_add([learner.peer_url], is_learner=True))
        with leader.client() as client:
            revision = client.put(b"/serving", b"").header.revision
            with self._putting(leader), self._timed("catch-up") as seconds:
                learner.start(leader)
                learner.wait_for_read(revision, is_linearizable=False)
            learner.kill()
            members = client.member_list().members
            client.member_remove(next(each.id for each in members if each.is_learner))
        shutil.rmtree(learner.data_dir)
        return seconds[0]

    def _save(self, member: Store, file: Path) -> float:
        """Time ``etcdctl snapshot save``. Both systems use the same client."""
        command = [str(self._plan.etcdctl), f"--endpoints={member.client_url}"]
        command += tls.client_flags(member.client_url, "cacert", "cert", "key")
        with self._putting(member), self._timed("snapshot save") as seconds:
            _run([*command, "snapshot", "save", str(file)])
        return seconds[0]

    def _restore(self, file: Path) -> float:
        """Time a restore from a file that is not cached, until the restored member serves a linearizable read."""
        member = self._member(self._disk / "restored")
        _evict([file])
        with self._timed("restore") as seconds:
            # Every system keeps the history, as etcd does by default.
            restore = ["snapshot", "restore", str(file), "--bump-revision=0"]
            _run([*self._system.utl, *restore, *member.identity()])
            member.start()
            member.wait_for_read(self._revision)
        self._check_count(member)
        member.kill()
        shutil.rmtree(member.data_dir)
        return seconds[0]


def churn_periods(seconds: float, rng: Random) -> list[float]:
    """Divide the churn at random, so that no measurement keeps hitting the same phase of a checkpoint or compaction."""
    weights = [rng.uniform(1, 3) for _ in range(_MOMENTS)]
    return [seconds * each / sum(weights) for each in weights] if seconds else []


async def churn(runs: Sequence[Run], seconds: float) -> None:
    """Run one period of churn for all stores concurrently, since it is not timed."""
    await asyncio.gather(*(run.churn(seconds) for run in runs))


def _evict(paths: Iterable[Path]) -> None:
    """Evict files from the page cache."""
    for path in filter(Path.is_file, paths):
        with path.open("rb") as file:
            os.fsync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def _run(command: Sequence[str]) -> None:
    done = subprocess.run(
        command, capture_output=True, text=True, check=False, timeout=STEP_SECONDS_MAX
    )
    if done.returncode:
        raise RuntimeError(f"{' '.join(command)} failed:\n{done.stderr[-2000:]}")
