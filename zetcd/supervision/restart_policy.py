"""Decides which actors to start, kill and restart, and when to give up. This module does no I/O.

How it works
    Each actor moves between the phases below in response to exits, reports and timeouts, and `ready` returns the
    resulting actions. The raft and wal actors form a group, because they must agree on which entries are durable. If
    either one dies, the other is killed and the two are restarted together.

        WAITING ──pause over──► STARTING ──first report──► RUNNING
           ▲                        │                         │
           ├──────── died ──────────┴─────────────────────────┤
           │                                                  │ stuck, or another of its
           └──────── died ───────── KILLED ◄──────────────────┘ group has died

Busy and stuck actors
    When an actor stops reporting, the supervisor gets the state of its thread from the kernel (`Activity`). An actor
    that is running or waiting for a CPU is assumed to be making progress, while one that is sleeping or suspended is
    replaced. An actor that uses minutes of CPU time without reporting is also replaced, since long tasks are required
    to run in slices. An actor that is blocked on disk I/O is never killed, because it could not exit until the disk
    responded, its replacement would block too, and a failed sync would go unnoticed.

Crashes that stop the member
    Clients must not be able to bring a member down deliberately, so an actor that handles untrusted input (`EXPOSED`)
    is always restarted as long as it had started successfully. If the apply actor dies while executing an entry, the
    crash is counted against that entry only. If the same entry fails too many times, the member shuts down and reports
    the entry.

Worked example
    The wal actor dies at 10.0 s, and `ready` returns exited={wal-0}, kill={raft-0}. The raft actor exits at 10.01 s,
    and `ready` returns exited={raft-0}. Since this exit was requested, it does not count as a crash. At 10.05 s the
    restart delay expires, and `ready` returns start={raft-0, wal-0}. If the group crashes five times within 30 s, the
    member shuts down.

Invariants
    - An actor is not started until every process in its group has been reported dead.
    - Each crash is counted once, against the group of the actor that originally failed.
    - Once the policy has decided to stop the member, it does not start or kill any more actors.

The policy must never treat actors as unresponsive just because the supervisor itself was stopped, suspended or starved
of CPU.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from enum import IntEnum
from typing import Final, NamedTuple

from zetcd.common.scalars import Index
from zetcd.config import SupervisorConfig
from zetcd.errors import ExitCode
from zetcd.messages.node import ActorRole
from zetcd.runtime.processes.activity import Activity

#: Identifies an actor by its role and instance number.
ActorKey = tuple[ActorRole, int]

#: Roles that must always be restarted together.
RESTART_GROUPS: Final = ((ActorRole.RAFT, ActorRole.WAL),)

#: Roles that are restarted no matter how often they crash. While they are down, the member can still serve everything
#: except logins.
ALWAYS_RESTARTED: Final = frozenset({ActorRole.PASSWORD, ActorRole.AUDIT})

#: Roles that handle untrusted input. Their crashes count toward the restart limit only if they occur during startup.
EXPOSED: Final = frozenset(
    {
        ActorRole.GATEWAY,
        ActorRole.ETCD_GATEWAY,
        ActorRole.WATCH,
        ActorRole.SNAPSHOT,
        ActorRole.PEER_TLS,
    }
)

#: Roles that do not write files. In these roles, a fatal OS error must have come from a socket.
_WITHOUT_WRITES: Final = EXPOSED - {ActorRole.SNAPSHOT}

#: Flooding the native port or the peer port can cause libzmq to abort the listening actor (SIGABRT). These crashes must
#: never bring down the member, no matter how often they occur.
_CAUSED_BY_FLOOD: Final = frozenset({(ActorRole.GATEWAY, -6), (ActorRole.RAFT, -6)})

#: Exit codes after which a restart would only repeat the failure, or make it worse.
FATAL_EXIT_CODES: Final = frozenset(
    {
        ExitCode.USAGE,
        ExitCode.CONFIG,
        ExitCode.CORRUPTION,
        ExitCode.DISK,
        ExitCode.DATA_DIR,
        ExitCode.PORT_IN_USE,
        ExitCode.REMOVED,
    }
)

#: If two clock readings are at least this far apart, the supervisor itself must have been paused.
OWN_PAUSE_SECONDS_MIN: Final = 1.5
#: The maximum number of times to double the restart delay. In practice, the delay reaches its cap much sooner.
_DOUBLINGS_MAX: Final = 32

_RECOVERY_HINT: Final = (
    "If the member ran out of memory, give it more memory and restart it. If the other members are still "
    "serving clients, replace this member. If all members fail on this entry, restore a backup: find the "
    "revision_before value logged by the apply actor, and pass it to `zetcd backup restore --to-revision`"
)


class Phase(IntEnum):
    """The stage of an actor's lifecycle."""

    #: The actor is not running, and will be started when its group's restart delay expires.
    WAITING = 0
    #: The actor has been forked but has not sent its first report yet.
    STARTING = 1
    #: The actor has sent at least one report.
    RUNNING = 2
    #: The actor is being killed, but its exit has not been reported yet.
    KILLED = 3


class Stop(NamedTuple):
    """The exit code and reason for shutting down the member."""

    exit_code: ExitCode
    reason: str


class Actions(NamedTuple):
    """The actions for the supervisor to take, in field order. Each tuple is sorted."""

    #: Actors that have exited. The remaining actors must be notified.
    exited: tuple[ActorKey, ...] = ()
    #: Actors to kill with SIGKILL.
    kill: tuple[ActorKey, ...] = ()
    #: Actors to fork.
    start: tuple[ActorKey, ...] = ()
    #: Set if the member must stop. All other fields except ``exited`` are then empty.
    stop: Stop | None = None


@dataclass(slots=True)
class _Actor:
    """The state that the policy tracks for each actor."""

    phase: Phase = Phase.WAITING
    #: The time, in seconds, of the actor's latest report, or of its fork if it has not reported yet.
    last_contact_at: float = 0.0
    #: The last time the kernel showed that the actor was active. Updated while the actor's report is overdue.
    active_at: float = 0.0
    #: The first activity sample since the actor's last report, or None if none was taken.
    first_sample: Activity | None = None
    #: The most recent activity sample since the actor's last report.
    last_sample: Activity | None = None
    #: The reason that the actor is being killed.
    kill_reason: str = ""
    is_ready: bool = False
    #: The number of times that the actor has been started, minus one.
    restarts: int = -1
    #: The number of restarts that were requested by the actor itself or by a repair.
    planned_restarts: int = 0
    #: Whether the actor is being killed because it is stuck in an infinite loop or unexpectedly blocked.
    has_hung: bool = False
    #: Whether any of the actor's processes has reported, which shows that the member's limits suffice.
    has_run: bool = False

    @property
    def busy_seconds(self) -> float:
        """The actor's observed CPU time since its last report."""
        if self.first_sample is None or self.last_sample is None:
            return 0.0
        return self.last_sample.cpu_seconds - self.first_sample.cpu_seconds


@dataclass(slots=True)
class _Group:
    """Actors that restart together."""

    #: The group's actors, sorted.
    members: tuple[ActorKey, ...]
    #: The times of all crashes within the restart window, oldest first.
    crashes: deque[float] = field(default_factory=deque)
    #: The times of the crashes that count toward the restart limit.
    counted: deque[float] = field(default_factory=deque)
    #: The time at which the group's waiting actors will be started.
    start_at: float = 0.0
    #: The time of the first crash in the current series.
    failing_since: float = 0.0


class RestartPolicy:
    """The restart policy for a node's actors. Feed it events, then call `ready` to get the actions to take."""

    def __init__(self, config: SupervisorConfig, actors: Sequence[ActorKey], now: float) -> None:
        """Schedule every actor to start at ``now``, a monotonic time in seconds."""
        self._config = config
        self._actors = {key: _Actor() for key in sorted(actors)}
        self._groups = _groups(self._actors)
        self._group_of = {key: group for group in self._groups for key in group.members}
        self._now = now
        for group in self._groups:
            group.start_at = now
        self._exited: list[ActorKey] = []
        self._kill: list[ActorKey] = []
        self._stop: Stop | None = None
        self._is_stopped = False
        self._held: frozenset[ActorRole] = frozenset()
        #: The index of the log entry that the apply actor was executing when it last died.
        self._failed_entry: Index = 0
        #: The number of times the apply actor has died while executing the failed entry.
        self._entry_failures = 0

    # --- events ---------------------------------------------------------------------------------

    def record_report(self, key: ActorKey, now: float, *, is_ready: bool) -> None:
        """Record that an actor is alive, and whether it is ready."""
        actor = self._actors[key]
        if actor.phase in (Phase.STARTING, Phase.RUNNING):
            actor.phase = Phase.RUNNING
            actor.has_run = True
            actor.last_contact_at = now
            actor.first_sample = actor.last_sample = None
            actor.is_ready = is_ready

    def exited(self, key: ActorKey, exit_code: int, now: float, entry: Index = 0) -> None:
        """Record that an actor's process has exited.

        Args:
            key: The actor that exited.
            exit_code: The exit code, or the negated signal number.
            now: The monotonic time, in seconds.
            entry: The log entry that the actor was executing, or 0.
        """
        actor = self._actors[key]
        assert actor.phase is not Phase.WAITING, (
            f"an exit was reported for {_name(key)}, which was not running"
        )
        phase, actor.phase = actor.phase, Phase.WAITING
        actor.is_ready = False
        self._exited.append(key)
        is_socket_error = (
            exit_code == ExitCode.DISK and key[0] in _WITHOUT_WRITES and phase is not Phase.STARTING
        )
        if exit_code in FATAL_EXIT_CODES and not is_socket_error:
            code = ExitCode(exit_code)
            self._decide_stop(code, f"{_name(key)} exited with {code.name} ({exit_code})")
        elif exit_code == ExitCode.RESTORE:
            # This is a planned restart, either to load a checkpoint or to open a repaired log.
            self._group_of[key].start_at = now
            actor.planned_restarts += phase is not Phase.KILLED
            for other in self._group_of[key].members:
                if self._actors[other].phase in (Phase.STARTING, Phase.RUNNING):
                    self._kill_actor(other, f"restarting together with {_name(key)}")
                    self._actors[other].planned_restarts += 1
        elif (key[0], exit_code) in _CAUSED_BY_FLOOD:
            self._restart_later(key, now)
        elif entry:
            how = actor.kill_reason if phase is Phase.KILLED else _describe_exit(exit_code)
            self._fail_entry(key, entry, how, now)
        elif phase is not Phase.KILLED:
            self._on_crash(key, exit_code, now, has_started=phase is Phase.RUNNING)

    def _on_crash(self, key: ActorKey, exit_code: int, now: float, *, has_started: bool) -> None:
        """Count a crash, unless it is due to a shortage that has lasted for less than the restart window."""
        group = self._group_of[key]
        window = self._config.restart_window_seconds
        if not group.crashes or now > group.crashes[-1] + window:
            group.failing_since = now
        may_pass = self._actors[key].has_run and now < group.failing_since + window
        if exit_code == ExitCode.SHORTAGE and may_pass:
            self._restart_later(key, now)
        else:
            self._count_crash(key, _describe_exit(exit_code), now, has_started=has_started)

    def overdue_actors(self, now: float) -> tuple[ActorKey, ...]:
        """Return the actors whose reports are overdue. The caller should pass their activity to `record_activity`."""
        return tuple(
            key
            for key, actor in self._actors.items()
            if actor.phase in (Phase.STARTING, Phase.RUNNING)
            and now - actor.last_contact_at > self._config.silent_seconds_max / 2
        )

    def record_activity(self, key: ActorKey, activity: Activity, now: float) -> None:
        """Record a thread activity sample for an actor that has stopped reporting."""
        actor = self._actors[key]
        before, actor.last_sample = actor.last_sample, activity
        actor.first_sample = actor.first_sample or activity
        has_worked = before is not None and activity.was_active_since(before)
        if has_worked or activity.is_runnable or activity.waits_for_disk:
            actor.active_at = now

    def assume_active(self, key: ActorKey, now: float) -> None:
        """Record that the kernel cannot be asked about an actor for now, which does not show that it is stuck."""
        self._actors[key].active_at = now

    def record_progress(self, key: ActorKey) -> None:
        """Reset the CPU time count for an actor that is making progress despite not reporting."""
        actor = self._actors[key]
        actor.first_sample = actor.last_sample

    def handle_timer(self, now: float) -> None:
        """Check for actors that are stuck or failed to start. Call this only after draining the inbox."""
        own_pause = now - self._now
        self._now = now
        if own_pause >= OWN_PAUSE_SECONDS_MIN:
            for actor in self._actors.values():
                actor.last_contact_at += own_pause
                actor.active_at += own_pause
        for key, actor in self._actors.items():
            if actor.phase is Phase.RUNNING and (how := self._stuck_reason(key, now)):
                self._kill_actor(key, how)
                seen = actor.last_sample
                actor.has_hung = seen is None or not (seen.is_stopped or seen.waits_for_disk)
                self._count_crash(key, how, now, has_started=True)
            elif actor.phase is Phase.STARTING:
                self._check_start(key, now)

    def _stuck_reason(self, key: ActorKey, now: float) -> str:
        """Return the reason a running actor is considered stuck, or an empty string if it is not stuck."""
        actor, config = self._actors[key], self._config
        idle, seen = now - max(actor.last_contact_at, actor.active_at), actor.last_sample
        if seen is not None and seen.is_stopped:
            is_stuck = idle > config.silent_seconds_max
            return f"was suspended by a signal for {idle:.1f} s" if is_stuck else ""
        if actor.busy_seconds > config.busy_seconds_max:
            return (
                f"used {actor.busy_seconds:.0f} s of CPU time without reporting to the supervisor"
            )
        is_stuck = idle > self._silence_max(key)
        return f"was idle and unresponsive for {idle:.1f} s" if is_stuck else ""

    def _check_start(self, key: ActorKey, now: float) -> None:
        """Stop the member if an actor has been idle for too long or used too much CPU time during startup."""
        actor = self._actors[key]
        idle = now - max(actor.last_contact_at, actor.active_at)
        if max(idle, actor.busy_seconds) > self._config.start_seconds_max:
            reason = f"{_name(key)} did not start within {now - actor.last_contact_at:.0f} s"
            self._decide_stop(ExitCode.FAILED, reason)

    def _silence_max(self, key: ActorKey) -> float:
        """Return how many seconds an actor can be idle without reporting before it is considered stuck."""
        config = self._config
        if key[0] is ActorRole.WAL:
            return config.wal_silent_seconds_max
        if key[0] in (ActorRole.SNAPSHOT, ActorRole.AUDIT):
            return config.snapshot_silent_seconds_max
        if key[0] is ActorRole.PASSWORD:
            return config.password_silent_seconds_max
        return config.silent_seconds_max

    def hold(self, roles: frozenset[ActorRole]) -> None:
        """Kill all actors with these roles, and keep them stopped until a later call omits their role."""
        self._held = roles
        for key, actor in self._actors.items():
            if key[0] in roles and actor.phase in (Phase.STARTING, Phase.RUNNING):
                self._kill_actor(key, "its files are being repaired")
                actor.planned_restarts += 1

    def stop(self) -> None:
        """Record that the member is shutting down for another reason. No more actors will be started or killed."""
        self._is_stopped = True

    # --- decisions ------------------------------------------------------------------------------

    def ready(self) -> Actions:
        """Return the actions that have become due since the last call."""
        gone = tuple(sorted(self._exited))
        self._exited = []
        kill = tuple(sorted(self._kill))
        self._kill = []
        if self._is_stopped:
            stop, self._stop = self._stop, None
            return Actions(gone, stop=stop)
        return Actions(gone, kill, self._start_due())

    def next_timer(self) -> float:
        """Return the next time at which an actor may need to be started or checked for liveness."""
        due = [self._now + self._config.silent_seconds_max]
        if not self._is_stopped:
            due += [group.start_at for group in self._groups if self._is_waiting(group)]
        return min(due)

    def _start_due(self) -> tuple[ActorKey, ...]:
        started: list[ActorKey] = []
        for group in self._groups:
            if group.start_at <= self._now and self._is_waiting(group):
                started += group.members
        for key in started:
            actor = self._actors[key]
            actor.phase = Phase.STARTING
            actor.last_contact_at = self._now
            actor.first_sample = actor.last_sample = None
            actor.restarts += 1
            actor.has_hung = False
        return tuple(sorted(started))

    def _is_waiting(self, group: _Group) -> bool:
        return all(
            self._actors[key].phase is Phase.WAITING and key[0] not in self._held
            for key in group.members
        )

    def _count_crash(self, key: ActorKey, how: str, now: float, *, has_started: bool) -> None:
        """Count a crash and schedule the group's restart, or stop the member if the restart limit is reached."""
        group, window = self._group_of[key], self._config.restart_window_seconds
        if key[0] not in ALWAYS_RESTARTED and not (has_started and key[0] in EXPOSED):
            count = _record_in_window(group.counted, now, window)
            if count >= self._config.restarts_max:
                names = _names(group.members)
                reason = f"{_name(key)} {how} (the failure count for {names} reached {count} within {window:g} s)"
                self._decide_stop(ExitCode.GIVE_UP, reason)
                return
        self._restart_later(key, now)

    def _fail_entry(self, key: ActorKey, entry: Index, how: str, now: float) -> None:
        """Stop the member if this entry has failed too many times, regardless of how long each attempt took."""
        self._entry_failures = 1 + (self._entry_failures if entry == self._failed_entry else 0)
        self._failed_entry = entry
        if self._entry_failures < self._config.restarts_max:
            self._restart_later(key, now)
            return
        self._decide_stop(
            ExitCode.GIVE_UP,
            f"cannot apply log entry {entry}: {_name(key)} {how} on attempt {self._entry_failures}. {_RECOVERY_HINT}",
        )

    def _restart_later(self, key: ActorKey, now: float) -> None:
        """Schedule the restart of a group, and kill its remaining actors."""
        group, config = self._group_of[key], self._config
        count = min(
            _record_in_window(group.crashes, now, config.restart_window_seconds), _DOUBLINGS_MAX
        )
        pause = config.restart_pause_seconds * 2 ** (count - 1)
        group.start_at = now + min(pause, config.restart_pause_seconds_max)
        for other in group.members:
            if self._actors[other].phase in (Phase.STARTING, Phase.RUNNING):
                self._kill_actor(other, f"restarting together with {_name(key)}")

    def _kill_actor(self, key: ActorKey, reason: str) -> None:
        actor = self._actors[key]
        actor.phase = Phase.KILLED
        actor.kill_reason = reason
        actor.is_ready = False
        self._kill.append(key)

    def _decide_stop(self, exit_code: ExitCode, reason: str) -> None:
        """Record a decision to stop the member. If called more than once, the first reason is kept."""
        if not self._is_stopped:
            self._stop = Stop(exit_code, reason)
            self._is_stopped = True

    # --- queries --------------------------------------------------------------------------------

    def is_ready(self) -> bool:
        """Return whether every actor is ready."""
        return all(actor.is_ready for actor in self._actors.values())

    def phase(self, key: ActorKey) -> Phase:
        """Return an actor's current lifecycle phase."""
        return self._actors[key].phase

    def kill_reason(self, key: ActorKey) -> str:
        """Return the reason why the `ready` method chose to kill an actor."""
        return self._actors[key].kill_reason

    def is_actor_ready(self, key: ActorKey) -> bool:
        """Return whether the given actor is ready."""
        return self._actors[key].is_ready

    def restarts(self, key: ActorKey) -> int:
        """Return how many times an actor has been restarted."""
        return max(0, self._actors[key].restarts)

    def failures(self, key: ActorKey) -> int:
        """Return how many of an actor's restarts were unplanned."""
        return max(0, self.restarts(key) - self._actors[key].planned_restarts)

    def has_hung(self, key: ActorKey) -> bool:
        """Return whether an actor was killed for hanging, as opposed to being suspended or waiting for a disk."""
        return self._actors[key].has_hung

    def check(self) -> None:
        for key, actor in self._actors.items():
            assert key in self._group_of[key].members
            if actor.is_ready:
                assert actor.phase is Phase.RUNNING
        for group in self._groups:
            phases = [self._actors[key].phase for key in group.members]
            if not self._is_stopped and Phase.KILLED in phases:
                assert Phase.RUNNING not in phases
                assert Phase.STARTING not in phases
            assert list(group.crashes) == sorted(group.crashes)


def _groups(actors: Iterable[ActorKey]) -> tuple[_Group, ...]:
    """Divide the sorted ``actors`` into groups that restart together, keeping their order."""
    groups: dict[object, list[ActorKey]] = {}
    for key in actors:
        fates = [roles for roles in RESTART_GROUPS if key[0] in roles]
        groups.setdefault(fates[0] if fates else key, []).append(key)
    return tuple(_Group(tuple(members)) for members in groups.values())


def _record_in_window(times: deque[float], now: float, window: float) -> int:
    """Append ``now`` to ``times`` and return the number of timestamps that fall within the window."""
    times.append(now)
    while times[0] < now - window:
        times.popleft()
    return len(times)


def _describe_exit(exit_code: int) -> str:
    return (
        f"was killed by signal {-exit_code}" if exit_code < 0 else f"exited with code {exit_code}"
    )


def _name(key: ActorKey) -> str:
    return f"{key[0].name.lower().replace('_', '-')}-{key[1]}"


def _names(keys: Sequence[ActorKey]) -> str:
    return " and ".join(map(_name, keys))
