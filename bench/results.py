"""The shape of what was measured: what the drivers report and what is kept in JSON."""

from __future__ import annotations

from typing import Any, NamedTuple

import msgspec

from bench.histogram import Buckets
from bench.sweep.cases import Case


class Report(msgspec.Struct, frozen=True):
    """What a driver says of one run."""

    #: Answers, warm-up included, and those of the measured time.
    operations: int = 0
    measured: int = 0
    #: The measured time, and what the client's process spent in it.
    seconds: float = 0.0
    cpu_seconds: float = 0.0
    #: Of the whole run, by text.
    errors: dict[str, int] = {}
    #: In microseconds; "all" has every operation.
    latencies: dict[str, Buckets] = {}
    #: How late an open loop handed out its operations.
    lateness: Buckets = Buckets()
    #: Answers in each tenth of a second of the measured time.
    timeline: tuple[int, ...] = ()
    figures: dict[str, float] = {}

    @property
    def rate(self) -> float:
        """Return answers per second."""
        return self.measured / self.seconds if self.seconds else 0.0

    @property
    def failed(self) -> int:
        """Return how many operations failed."""
        return sum(self.errors.values())


class Noise(msgspec.Struct, frozen=True):
    """How busy the machine was with other things around one run; all 0: nobody looked."""

    #: CPU time of a loop of known work, divided by its least one in the session: 1.0 = as fast as ever.
    slowness_before: float = 0.0
    slowness_meanwhile: float = 0.0
    slowness_after: float = 0.0
    #: Tasks that ran or waited for a processor while no load was running.
    ready_before: float = 0.0
    ready_after: float = 0.0
    #: Processor time that the host gave to others during the run.
    steal_seconds: float = 0.0


class Usage(msgspec.Struct, frozen=True):
    """What the processes of a system used during one run, by actor."""

    cpu_seconds: dict[str, float] = {}
    #: At the end.
    rss_bytes: dict[str, int] = {}
    #: Times that a process went to sleep and was woken up.
    wakeups: dict[str, int] = {}
    #: CPU seconds of processes that have nothing to do with the benchmark.
    foreign_cpu_seconds: float = 0.0
    wall_seconds: float = 0.0
    cores: int = 1
    #: What zetcd's actors counted meanwhile, all members together: ``requests per proposal`` and so on.
    batches: dict[str, float] = {}
    #: Instructions in programs, without the kernel's; empty: this machine cannot count them.
    instructions: dict[str, int] = {}
    noise: Noise = Noise()


class Measurement(msgspec.Struct, frozen=True):
    """One run of one workload on one system."""

    workload: str
    #: ``zetcd``, ``zetcd-native`` or ``etcd``.
    system: str
    round: int
    report: Report = Report()
    usage: Usage = Usage()
    #: Why the figure may be wrong, and ...
    doubts: tuple[str, ...] = ()
    #: ... why the run must not be used at all.
    void: str = ""
    #: Those doubts that are the machine's: measured again, the figure may be right.
    disturbances: tuple[str, ...] = ()


class Calls(msgspec.Struct, frozen=True):
    """The independent calls of one case of the sweep."""

    count: int
    #: Percentiles by name, such as ``put p99``; None if there was no such call.
    latency_ms: dict[str, float | None]
    #: Failures of each client that knows one member, and last of the client that knows all.
    failed: tuple[int, ...]
    #: Failures of that last client after it had time to move.
    failed_late: int
    failed_gets: int
    errors: dict[str, int]


class Second(NamedTuple):
    """The calls that were due in one second, counted from the start of a fault."""

    at: int
    calls: int
    failed: int
    p99_ms: float


class Memory(NamedTuple):
    """The memory of one member."""

    anonymous_bytes: int = 0
    tmpfs_bytes: int = 0
    #: Resident pages of mapped files on a disk, which the kernel can reclaim.
    mapped_bytes: int = 0


class SweepSetup(NamedTuple):
    """The disks and the load of a sweep."""

    #: Empty if only syncs were delayed.
    file_system: str = ""
    keys: int = 0
    rate: float = 0.0
    clients: int = 0


class SweepPoint(msgspec.Struct, frozen=True):
    """One system in one case."""

    system: str
    case: Case
    calls: Calls
    #: What the load saw of terms, leases and watches.
    observed: dict[str, float] = {}
    #: How many members ended by themselves.
    exits: int = 0
    #: The memory of member 0 at the end of the fault, and the requests that its disk served.
    memory: Memory = Memory()
    requests_per_second: float = 0.0
    timeline: tuple[Second, ...] = ()
    #: The throughput of closed loops; None if the case has none.
    puts_per_second: float | None = None
    #: How long a member took to stop, and to start.
    restart_seconds: tuple[float, float] | None = None

    @property
    def elections(self) -> int:
        """Return by how much the term grew while the load ran."""
        return int(self.observed.get("elections", 0))

    @property
    def leases_lost(self) -> int:
        """Return how many leases their clients could not keep alive."""
        return int(self.observed.get("leases_lost", 0))


class CurvePoint(NamedTuple):
    """One system at one offered rate, in one round."""

    system: str
    #: A key of `bench.curve.SETUPS`.
    setup: str
    round: int
    kind: str = ""
    rate: int = 0
    p50_ms: float = 0.0
    p99_ms: float = 0.0
    failed: int = 0
    #: CPU of all members.
    cores: float = 0.0
    is_disturbed: bool = False


class ScenarioRun(msgspec.Struct, frozen=True):
    """Figures of a scenario of several steps on one system."""

    scenario: str
    system: str
    round: int
    figures: dict[str, float] = {}
    failure: str = ""


class Session(msgspec.Struct):
    """Everything that one call of the benchmark measured."""

    #: ISO 8601, UTC.
    started: str
    command: str
    machine: dict[str, str] = {}
    versions: dict[str, str] = {}
    #: Why a system is not there, by its name.
    absent: dict[str, str] = {}
    #: How members were started, and one spec of the load for each workload.
    commands: dict[str, str] = {}
    measurements: list[Measurement] = []
    curve: list[CurvePoint] = []
    sweep: list[SweepPoint] = []
    sweep_setup: SweepSetup = SweepSetup()
    scenarios: list[ScenarioRun] = []
    #: What did not go as planned.
    notes: list[str] = []


def to_json(session: Session) -> bytes:
    """Return the text of a session's file."""
    return msgspec.json.format(msgspec.json.encode(session), indent=1)


def from_json(text: bytes) -> Session:
    """Return the session of a file."""
    return msgspec.json.decode(text, type=Session)


#: A spec of the load generator; see ``bench/peers/loadgen/spec.go``.
Spec = dict[str, Any]
