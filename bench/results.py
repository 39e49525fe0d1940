"""Data types for benchmark results, as reported by the drivers and stored in JSON."""

from __future__ import annotations

from typing import Any, NamedTuple

import msgspec

from bench.histogram import Buckets
from bench.sweep.cases import Case


class Report(msgspec.Struct, frozen=True):
    """The results that a driver reports for one run."""

    #: The total number of responses, including warm-up, and the number received during the measurement period.
    operations: int = 0
    measured: int = 0
    #: The length of the measurement period, and the client's CPU time during that period.
    seconds: float = 0.0
    cpu_seconds: float = 0.0
    #: Error counts for the whole run, keyed by error message.
    errors: dict[str, int] = {}
    #: Latency histograms in microseconds. The "all" histogram includes every operation.
    latencies: dict[str, Buckets] = {}
    #: How far behind schedule the operations were dispatched in open-loop mode.
    lateness: Buckets = Buckets()
    #: Number of responses in each 100 ms interval of the measurement period.
    timeline: tuple[int, ...] = ()
    figures: dict[str, float] = {}

    @property
    def rate(self) -> float:
        """Return the number of responses per second."""
        return self.measured / self.seconds if self.seconds else 0.0

    @property
    def failed(self) -> int:
        """Return how many operations failed."""
        return sum(self.errors.values())

    @property
    def sent(self) -> int:
        """Return how many operations succeeded or failed in the whole run."""
        return self.operations + self.failed


class Noise(msgspec.Struct, frozen=True):
    """Interference from other activity on the machine around one run. All fields are 0 if not measured."""

    #: CPU time of the calibration loop relative to its fastest time in the session. A value of 1.0 means no slowdown.
    slowness_before: float = 0.0
    slowness_meanwhile: float = 0.0
    slowness_after: float = 0.0
    #: Number of running or runnable tasks while the benchmark was not generating load.
    ready_before: float = 0.0
    ready_after: float = 0.0
    #: CPU time that the host gave to other guests during the run.
    steal_seconds: float = 0.0


class Usage(msgspec.Struct, frozen=True):
    """A system's resource usage during one run, broken down by actor."""

    cpu_seconds: dict[str, float] = {}
    #: Memory usage at the end of the run.
    rss_bytes: dict[str, int] = {}
    #: Number of times each actor went to sleep and was woken up.
    wakeups: dict[str, int] = {}
    #: CPU seconds used by processes that are unrelated to the benchmark.
    foreign_cpu_seconds: float = 0.0
    wall_seconds: float = 0.0
    cores: int = 1
    #: Batch sizes reported by zetcd's actors during the run, such as ``requests per proposal``, combined across all
    #: members.
    batches: dict[str, float] = {}
    #: Instructions executed in user space. Empty if this machine cannot count instructions.
    instructions: dict[str, int] = {}
    noise: Noise = Noise()
    #: The share of the machine's CPU time that nothing used, or None if it was not measured.
    idle_share: float | None = None


class Measurement(msgspec.Struct, frozen=True):
    """One run of one workload on one system."""

    workload: str
    #: ``zetcd``, ``zetcd-native`` or ``etcd``.
    system: str
    round: int
    report: Report = Report()
    usage: Usage = Usage()
    #: Reasons why the result may be inaccurate.
    doubts: tuple[str, ...] = ()
    #: The reason why the run must be discarded, or an empty string if it is usable.
    void: str = ""
    #: The reasons for inaccuracy that stem from noise on the machine, and that a rerun may eliminate.
    disturbances: tuple[str, ...] = ()


class Calls(msgspec.Struct, frozen=True):
    """Statistics for the open-loop requests in one sweep case."""

    #: The number of calls that were due during the fault.
    count: int
    #: Latency percentiles keyed by name, such as ``put p99``. A value is None if there were no requests of that type.
    latency_ms: dict[str, float | None]
    #: Failure counts for each client that is pinned to one member, followed by the count for the client that can use
    #: all members.
    failed: tuple[int, ...]
    #: How many calls each of these clients sent. Like `failed`, and unlike `count`, it covers the entire run.
    sent: tuple[int, ...]
    #: Number of failures seen by the client that can use all members, after it had time to fail over.
    failed_late: int
    failed_gets: int
    errors: dict[str, int]


class Second(NamedTuple):
    """Statistics for the requests scheduled in one second, with time measured from the start of a fault."""

    at: int
    calls: int
    failed: int
    p99_ms: float


class Memory(NamedTuple):
    """The memory usage of one member."""

    anonymous_bytes: int = 0
    tmpfs_bytes: int = 0
    #: Resident memory of disk-backed file mappings, which the kernel can reclaim.
    mapped_bytes: int = 0


class SweepSetup(NamedTuple):
    """The disk and load settings of a sweep."""

    #: The file system on the members' block devices, or an empty string if only syncs were delayed.
    file_system: str = ""
    keys: int = 0
    rate: float = 0.0
    clients: int = 0
    #: Whether the load had to leave a third of the CPU idle.
    is_light: bool = False


class SweepPoint(msgspec.Struct, frozen=True):
    """The results for one system in one sweep case."""

    system: str
    case: Case
    calls: Calls
    #: Statistics on terms, leases and watches, as observed by the load generator.
    observed: dict[str, float] = {}
    #: Number of members that exited on their own.
    exits: int = 0
    #: Member 0's memory usage at the end of the fault, and the rate of I/O requests that its disk served.
    memory: Memory = Memory()
    requests_per_second: float = 0.0
    timeline: tuple[Second, ...] = ()
    #: Closed-loop throughput, or None if it is not measured in this case.
    puts_per_second: float | None = None
    #: The time a member took to stop and the time it took to start.
    restart_seconds: tuple[float, float] | None = None
    #: The rate at which member 0's device was written, and how many new log segments and checkpoints it then held.
    written_bytes_per_second: float = 0.0
    new_segments: int = 0
    new_checkpoints: int = 0
    #: The share of the machine's CPU time that nothing used during the fault, or None if it was not measured.
    idle_share: float | None = None
    #: The time from a kill until a later put succeeded, or None in other cases.
    pause_seconds: float | None = None

    @property
    def failed_calls(self) -> int:
        """Return the number of failed calls of all clients."""
        return sum(self.calls.failed)

    @property
    def sent_calls(self) -> int:
        """Return the number of calls of all clients, whether they failed or not."""
        return sum(self.calls.sent)

    @property
    def elections(self) -> int:
        """Return how much the Raft term increased while the load was running."""
        return int(self.observed.get("elections", 0))

    @property
    def leases_lost(self) -> int:
        """Return the number of leases that clients failed to keep alive."""
        return int(self.observed.get("leases_lost", 0))


class CurvePoint(NamedTuple):
    """The results for one system at one offered rate in one round."""

    system: str
    #: A key in `bench.curve.SETUPS`.
    setup: str
    round: int
    kind: str = ""
    rate: int = 0
    p50_ms: float = 0.0
    p99_ms: float = 0.0
    failed: int = 0
    #: Total CPU usage of all members, in cores.
    cores: float = 0.0
    is_disturbed: bool = False


class ScenarioRun(msgspec.Struct, frozen=True):
    """The results of a multi-step scenario on one system."""

    scenario: str
    system: str
    round: int
    figures: dict[str, float] = {}
    failure: str = ""


class Session(msgspec.Struct):
    """All results from one invocation of the benchmark."""

    #: The start time in UTC, in ISO 8601 format.
    started: str
    command: str
    machine: dict[str, str] = {}
    versions: dict[str, str] = {}
    #: The reason why each skipped system was not measured, keyed by system name.
    absent: dict[str, str] = {}
    #: The commands used to start the members, and one load spec for each workload.
    commands: dict[str, str] = {}
    measurements: list[Measurement] = []
    curve: list[CurvePoint] = []
    sweep: list[SweepPoint] = []
    sweep_setup: SweepSetup = SweepSetup()
    scenarios: list[ScenarioRun] = []
    #: Notes about anything that did not go as planned.
    notes: list[str] = []
    #: The clusters and clients that failed. A session with failures exits with an error, and cannot be published.
    failures: list[str] = []
    #: Whether clients and peers used mutual TLS.
    is_tls: bool = False


def to_json(session: Session) -> bytes:
    """Serialize a session to JSON."""
    return msgspec.json.format(msgspec.json.encode(session), indent=1)


def from_json(text: bytes) -> Session:
    """Deserialize a session from JSON."""
    return msgspec.json.decode(text, type=Session)


#: The parameters for a load generator run. See ``bench/peers/loadgen/spec.go``.
Spec = dict[str, Any]
