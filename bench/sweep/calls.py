"""Runs the sweep's load generator (``peers/loadgen/pods.go``) and summarizes its results."""

from __future__ import annotations

import math
import subprocess
import tempfile
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import cache

import msgspec

from bench.drivers import DriverFailed, environment_for
from bench.large_store.steps import pods
from bench.peers.build import build_program
from bench.results import Calls, Report, Second, Spec
from bench.systems.cluster import MEMBERS
from bench.workloads import SEED

DEADLINE_SECONDS = 5.0
#: How long a client that can use all members is given to fail over from an unavailable member.
GRACE_SECONDS = 2.0
_END_SECONDS_MAX = 90.0


class Call(msgspec.Struct, frozen=True):
    """The result of a single put or get request."""

    #: The number of the member that the client is pinned to, or `MEMBERS` if it can use all members.
    client: int
    kind: str
    #: The time at which the call was due, in seconds since the epoch.
    due: float
    seconds: float
    error: str = ""


@dataclass
class Record:
    """The results of a load run, which are filled in when the run ends."""

    calls: list[Call] = field(default_factory=list)
    report: Report = field(default_factory=Report)


@cache
def _values() -> list[str]:
    return [each.decode() for each in pods()]


def _spec(kind: str, endpoints: list[str], keys: int) -> Spec:
    connections = {"endpoints": endpoints, "clients": MEMBERS, "connections": MEMBERS}
    return {"kind": kind, "keys": keys, "values": _values(), **connections}


def fill(endpoints: list[str], keys: int) -> None:
    """Write the given number of pod-like values."""
    spec = _spec("fill-pods", endpoints, keys) | {"timeout_seconds": 30}
    command, text = [build_program("loadgen"), "run"], msgspec.json.encode(spec)
    env = environment_for(endpoints[0])
    done = subprocess.run(command, input=text, stdout=subprocess.DEVNULL, env=env, check=False)
    if done.returncode:
        raise DriverFailed("the store could not be filled")


@contextmanager
def load(endpoints: list[str], keys: int, rate: float, number: int) -> Iterator[Record]:
    """Send requests, watch keys and renew leases during the `with` block. `number` seeds the choice of keys."""
    spec = _spec("pods", endpoints, keys)
    spec |= {"rate": rate, "read_share": 0.5, "timeout_seconds": DEADLINE_SECONDS}
    spec |= {"seed": SEED + number, "observe_milliseconds": 250}
    spec |= {"kept_leases": 5 * MEMBERS, "lease_seconds": 5}
    command, pipe, record = [build_program("loadgen"), "run"], subprocess.PIPE, Record()
    env = environment_for(endpoints[0])
    with (
        tempfile.TemporaryFile() as log,
        subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=log, env=env) as process,
    ):
        try:
            process.stdin.write(msgspec.json.encode(spec))
            process.stdin.flush()
            if process.stdout.readline():
                yield record
            output, _ = process.communicate(timeout=_END_SECONDS_MAX)
        except subprocess.TimeoutExpired:
            raise DriverFailed(f"the load did not end within {_END_SECONDS_MAX:g} s") from None
        finally:
            process.kill()
        if process.returncode:
            log.seek(0)
            raise DriverFailed(log.read().decode(errors="replace").strip()[-300:])
    calls, report = output.splitlines()
    record.calls = [
        msgspec.structs.replace(each, client=MEMBERS) if each.client == len(endpoints) else each
        for each in msgspec.json.decode(calls, type=list[Call])
    ]
    record.report = msgspec.json.decode(report, type=Report)


def milliseconds(calls: Sequence[Call], share: float) -> float | None:
    """Return a latency percentile, treating failed calls as if they took the full deadline."""
    times = sorted(DEADLINE_SECONDS if each.error else each.seconds for each in calls)
    return 1000 * times[math.ceil(share * len(times)) - 1] if times else None


def _by_client(calls: Sequence[Call]) -> tuple[int, ...]:
    counts = Counter(each.client for each in calls)
    return tuple(counts[client] for client in range(MEMBERS + 1))


def sums_of(calls: Sequence[Call], began: float, seconds: float) -> Calls:
    """Summarize the calls that were due during a fault. The failures and their totals cover the entire run."""
    during = [each for each in calls if began <= each.due < began + seconds]
    failed = [each for each in calls if each.error]
    latencies = {
        f"{kind} {name}": milliseconds([each for each in during if each.kind == kind], share)
        for kind in ("put", "get")
        for name, share in (("p50", 0.5), ("p99", 0.99))
    }
    latencies["p99"] = milliseconds(during, 0.99)
    latencies["member 0 p99"] = milliseconds([each for each in during if not each.client], 0.99)
    return Calls(
        count=len(during),
        latency_ms=latencies,
        failed=_by_client(failed),
        sent=_by_client(calls),
        failed_late=sum(c.client == MEMBERS and c.due >= began + GRACE_SECONDS for c in failed),
        failed_gets=sum(each.kind == "get" for each in failed),
        errors=dict(Counter(each.error for each in failed)),
    )


def first_put_after(calls: Sequence[Call], began: float) -> float:
    """Return the earliest time at which a put that was due after ``began`` succeeded.

    Raises:
        DriverFailed: no such put succeeded.
    """
    later = [each for each in calls if each.kind == "put" and each.due >= began and not each.error]
    if not later:
        raise DriverFailed("no put succeeded after the fault began")
    return min(each.due + each.seconds for each in later)


def timeline_of(calls: Sequence[Call], began: float) -> tuple[Second, ...]:
    """Return the results for each complete second, grouping calls by the time they were due."""
    by_second = defaultdict(list)
    for each in calls:
        by_second[math.floor(each.due - began)].append(each)
    return tuple(
        Second(at, len(own), sum(bool(each.error) for each in own), milliseconds(own, 0.99))
        for at, own in sorted(by_second.items())[1:-1]
    )
