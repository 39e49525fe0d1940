"""Tests for which actors restart together, when the member gives up and when an actor counts as hung."""

from __future__ import annotations

import dataclasses
import signal

import pytest

from tests.wording import mentions
from zetcd.config import SupervisorConfig
from zetcd.errors import ExitCode
from zetcd.messages.node import ActorRole
from zetcd.runtime.processes.activity import Activity
from zetcd.supervision.restart_policy import Actions, ActorKey, Phase, RestartPolicy, Stop

RAFT: ActorKey = (ActorRole.RAFT, 0)
WAL: ActorKey = (ActorRole.WAL, 0)
APPLY: ActorKey = (ActorRole.APPLY, 0)
WATCH: ActorKey = (ActorRole.WATCH, 0)
GATEWAY: ActorKey = (ActorRole.GATEWAY, 0)
OTHER_GATEWAY: ActorKey = (ActorRole.GATEWAY, 1)
PASSWORD: ActorKey = (ActorRole.PASSWORD, 0)
ALL = (RAFT, WAL, APPLY, WATCH, GATEWAY, OTHER_GATEWAY, PASSWORD)
KILLED = -9

CONFIG = SupervisorConfig(
    restarts_max=5,
    restart_window_seconds=30.0,
    restart_pause_seconds=0.1,
    restart_pause_seconds_max=0.3,
    start_seconds_max=60.0,
    silent_seconds_max=5.0,
)


class Node:
    """A restart policy with simulated actors that start, report and exit under the test's control."""

    def __init__(self, config: SupervisorConfig = CONFIG) -> None:
        self.now = 100.0
        #: Maps an actor to a function that returns its process state at a given time. Unlisted actors are sleeping.
        self.kernel = {}
        self.policy = RestartPolicy(config, ALL, self.now)

    def ready(self) -> Actions:
        actions = self.policy.ready()
        self.policy.check()
        return actions

    def run(self) -> None:
        """Start every actor and have it report that it is ready."""
        self.ready()
        self.report(*ALL)

    def report(self, *keys: ActorKey) -> None:
        for key in keys:
            self.policy.record_report(key, self.now, is_ready=True)
        self.policy.check()

    def exit(self, key: ActorKey, code: int) -> Actions:
        self.policy.exited(key, code, self.now)
        self.policy.check()
        return self.ready()

    def wait(self, seconds: float, *, silent: tuple[ActorKey, ...] = ()) -> Actions:
        """Advance the clock in small steps, with every actor except those in ``silent`` reporting at each step."""
        found = Actions()
        end = self.now + seconds
        while self.now < end - 1e-9:
            self.now = min(end, self.now + 0.5)
            alive = (Phase.STARTING, Phase.RUNNING)
            self.report(*(k for k in ALL if k not in silent and self.policy.phase(k) in alive))
            for key in self.policy.overdue_actors(self.now):
                seen = self.kernel.get(key, lambda _: Activity(b"S"))
                self.policy.record_activity(key, seen(self.now), self.now)
            self.policy.handle_timer(self.now)
            more = self.ready()
            found = Actions(
                found.exited + more.exited,
                found.kill + more.kill,
                found.start + more.start,
                found.stop or more.stop,
            )
        return found


@pytest.fixture
def node() -> Node:
    started = Node()
    started.run()
    return started


def test_everything_starts_at_once_and_is_ready_when_all_have_said_so() -> None:
    node = Node()
    assert node.ready() == Actions(start=tuple(sorted(ALL)))
    assert node.ready() == Actions()
    node.report(*ALL[1:])
    assert not node.policy.is_ready()
    node.report(ALL[0])
    assert node.policy.is_ready()


@pytest.mark.parametrize("key", [APPLY, WATCH, GATEWAY, OTHER_GATEWAY])
def test_these_restart_alone_after_the_pause(node: Node, key: ActorKey) -> None:
    assert node.exit(key, KILLED) == Actions(exited=(key,))
    assert not node.policy.is_ready()
    assert node.policy.next_timer() == pytest.approx(node.now + 0.1)
    assert node.wait(0.05) == Actions()
    assert node.wait(0.05) == Actions(start=(key,))
    assert node.policy.restarts(key) == 1
    assert [node.policy.restarts(other) for other in ALL if other != key] == [0] * (len(ALL) - 1)


@pytest.mark.parametrize(("key", "other"), [(RAFT, WAL), (WAL, RAFT)])
def test_raft_and_wal_share_fate(node: Node, key: ActorKey, other: ActorKey) -> None:
    assert node.exit(key, 1) == Actions(exited=(key,), kill=(other,))
    # The restart delay has elapsed, but the other actor is still alive. Restarting now could leave the two with
    # conflicting views of the disk.
    assert node.wait(1.0) == Actions()
    assert node.exit(other, KILLED) == Actions(exited=(other,), start=(RAFT, WAL))


def test_an_unasked_clean_exit_is_a_death_too(node: Node) -> None:
    assert node.exit(WATCH, 0).exited == (WATCH,)
    assert node.wait(0.1).start == (WATCH,)


def test_the_fifth_death_within_the_window_stops_the_member(node: Node) -> None:
    for _ in range(4):
        assert node.exit(APPLY, 1).stop is None
        assert node.wait(0.5).start == (APPLY,)
        node.report(APPLY)
    reason = "apply-0 exited with code 1 (the failure count for apply-0 reached 5 within 30 s)"
    assert node.exit(APPLY, 1) == Actions(exited=(APPLY,), stop=Stop(ExitCode.GIVE_UP, reason))


@pytest.mark.parametrize("key", [GATEWAY, WATCH])
@pytest.mark.parametrize("code", [1, KILLED, ExitCode.DISK])
def test_deaths_that_a_client_can_repeat_never_stop_the_member(node, key, code):
    for _ in range(3 * CONFIG.restarts_max):
        assert node.exit(key, code).stop is None
        assert node.wait(0.5).start == (key,)
        node.report(key)


def test_a_gateway_that_cannot_start_stops_the_member():
    node = Node()
    node.ready()
    for _ in range(4):
        assert node.exit(GATEWAY, 1).stop is None
        assert node.wait(0.5, silent=(GATEWAY,)).start == (GATEWAY,)
    assert node.exit(GATEWAY, 1).stop.exit_code is ExitCode.GIVE_UP


def test_deaths_within_different_entries_never_stop_the_member(node):
    for entry in range(1, 3 * CONFIG.restarts_max):
        node.policy.exited(APPLY, KILLED, node.now, entry)
        assert node.wait(0.5).start == (APPLY,)


def test_an_entry_that_always_fails_is_named_however_long_each_attempt_takes(node):
    for _ in range(4):
        node.policy.exited(APPLY, KILLED, node.now, 4711)
        assert node.wait(100.0).stop is None
    node.policy.exited(APPLY, KILLED, node.now, 4711)
    stop = node.ready().stop
    assert stop.exit_code is ExitCode.GIVE_UP
    assert mentions(stop.reason, "entry 4711", "apply-0")
    assert "replace this member" in stop.reason


@pytest.mark.parametrize(
    "seen",
    [
        pytest.param(lambda now: Activity(b"R", cpu_seconds=now), id="computes"),
        pytest.param(lambda _: Activity(b"R"), id="waits for a core"),
        pytest.param(lambda now: Activity(b"D", page_faults=int(now)), id="reads pages"),
    ],
)
def test_a_silent_actor_that_works_is_not_killed(node, seen):
    node.kernel[APPLY] = seen
    assert node.wait(100.0, silent=(APPLY,)) == Actions()


def test_an_actor_that_has_ceased_to_work_is_killed(node):
    ceases = node.now + 20
    node.kernel[APPLY] = lambda now: Activity(b"S", cpu_seconds=min(now, ceases))
    assert node.wait(25.0, silent=(APPLY,)) == Actions()
    assert node.wait(0.5, silent=(APPLY,)).kill == (APPLY,)
    assert mentions(node.policy.kill_reason(APPLY), "unresponsive", "5.5 s")


def test_an_endless_loop_is_killed(node):
    node.kernel[GATEWAY] = lambda now: Activity(b"R", cpu_seconds=now)
    assert node.wait(CONFIG.busy_seconds_max, silent=(GATEWAY,)) == Actions()
    assert node.wait(5.0, silent=(GATEWAY,)).kill == (GATEWAY,)
    assert "CPU time without reporting" in node.policy.kill_reason(GATEWAY)


@pytest.mark.slow
@pytest.mark.parametrize("actor", [APPLY, WAL])
def test_an_actor_may_wait_for_a_disk_for_any_time(node, actor):
    node.kernel[actor] = lambda _: Activity(b"D")
    assert node.wait(3600.0, silent=(actor,)) == Actions()
    # The time spent waiting for the disk does not count against the actor afterward.
    node.kernel[actor] = lambda _: Activity(b"S")
    assert node.wait(1.0, silent=(actor,)) == Actions()


def test_a_start_that_works_may_take_longer_than_the_limit():
    node = Node()
    node.ready()
    node.kernel[WAL] = lambda now: Activity(b"D", cpu_seconds=now / 10)
    assert node.wait(5 * CONFIG.start_seconds_max, silent=(WAL,)) == Actions()


def test_the_member_serves_on_however_often_passwords_end_their_actor(node: Node) -> None:
    for _ in range(3 * CONFIG.restarts_max):
        assert node.exit(PASSWORD, KILLED) == Actions(exited=(PASSWORD,))
        assert node.wait(CONFIG.restart_pause_seconds_max).start == (PASSWORD,)


def test_clients_that_make_libzmq_abort_do_not_stop_the_member(node: Node) -> None:
    for _ in range(3 * CONFIG.restarts_max):
        assert node.exit(GATEWAY, -signal.SIGABRT) == Actions(exited=(GATEWAY,))
        assert node.wait(CONFIG.restart_pause_seconds_max).start == (GATEWAY,)


def test_a_flood_that_makes_libzmq_abort_raft_does_not_stop_the_member(node: Node) -> None:
    for _ in range(3 * CONFIG.restarts_max):
        assert node.exit(RAFT, -signal.SIGABRT) == Actions(exited=(RAFT,), kill=(WAL,))
        assert node.exit(WAL, KILLED) == Actions(exited=(WAL,))
        assert node.wait(CONFIG.restart_pause_seconds_max).start == (RAFT, WAL)


def test_a_costly_hash_is_not_taken_for_a_stuck_actor_too_soon(node: Node) -> None:
    assert node.wait(29.0, silent=(PASSWORD,)) == Actions()
    assert node.wait(2.0, silent=(PASSWORD,)).kill == (PASSWORD,)


def test_deaths_outside_the_window_do_not_count(node: Node) -> None:
    for _ in range(8):
        assert node.exit(APPLY, 1).stop is None
        assert node.wait(8.0).start == (APPLY,)


def test_deaths_of_other_groups_do_not_count(node: Node) -> None:
    for key in (APPLY, WATCH, GATEWAY, OTHER_GATEWAY):
        for _ in range(4):
            assert node.exit(key, KILLED).stop is None
            node.wait(0.5)
    node.report(*ALL)
    assert node.policy.is_ready()


def test_deaths_of_raft_and_wal_count_together_and_casualties_do_not(node: Node) -> None:
    for died, killed in ((RAFT, WAL), (WAL, RAFT), (RAFT, WAL), (WAL, RAFT)):
        assert node.exit(died, KILLED).stop is None
        assert node.exit(killed, KILLED).stop is None
        node.wait(0.5)
    stop = node.exit(RAFT, KILLED).stop
    assert stop is not None
    assert mentions(stop.reason, "raft-0", "signal 9", "raft-0 and wal-0", "5", "30 s")


def test_the_pause_doubles_up_to_its_limit(node: Node) -> None:
    pauses = []
    for _ in range(4):
        node.exit(WATCH, 1)
        pauses.append(round(node.policy.next_timer() - node.now, 6))
        node.wait(0.5)
    assert pauses == [0.1, 0.2, 0.3, 0.3]


def test_no_restart_at_all_when_none_is_allowed() -> None:
    node = Node(dataclasses.replace(CONFIG, restarts_max=0))
    node.run()
    assert node.exit(APPLY, 1).stop is not None


@pytest.mark.parametrize(
    "code",
    [ExitCode.CORRUPTION, ExitCode.DISK, ExitCode.DATA_DIR, ExitCode.CONFIG, ExitCode.PORT_IN_USE],
)
def test_some_exit_codes_stop_the_member_at_once(node: Node, code: ExitCode) -> None:
    reason = f"wal-0 exited with {code.name} ({int(code)})"
    assert node.exit(WAL, code) == Actions(exited=(WAL,), stop=Stop(code, reason))
    assert node.wait(100) == Actions()


def test_a_fatal_exit_code_counts_even_from_an_actor_that_is_being_killed(node: Node) -> None:
    assert node.exit(RAFT, 1).kill == (WAL,)
    stop = node.exit(WAL, ExitCode.DISK).stop
    assert stop is not None
    assert stop.exit_code is ExitCode.DISK


def test_a_silent_actor_is_killed_and_restarted_with_its_group(node: Node) -> None:
    assert node.wait(5.0, silent=(RAFT,)) == Actions()
    assert node.wait(0.5, silent=(RAFT,)) == Actions(kill=(RAFT, WAL))
    assert node.exit(WAL, KILLED).start == ()
    assert node.exit(RAFT, KILLED).start == ()
    assert node.wait(0.5).start == (RAFT, WAL)


def test_a_wal_that_waits_for_a_slow_disk_is_not_taken_for_stuck_too_soon(node: Node) -> None:
    assert node.wait(29.5, silent=(WAL,)) == Actions()
    assert node.wait(1.0, silent=(WAL,)) == Actions(kill=(RAFT, WAL))


def test_a_stopped_wal_is_not_taken_for_one_that_waits_for_its_disk(node: Node) -> None:
    assert node.policy.overdue_actors(node.now) == ()
    node.kernel[WAL] = lambda _: Activity(b"T")
    assert node.wait(5.0, silent=(WAL,)) == Actions()
    assert node.policy.overdue_actors(node.now) == (WAL,)
    assert node.wait(0.5, silent=(WAL,)).kill == (RAFT, WAL)
    assert mentions(node.policy.kill_reason(WAL), "signal", "5.5 s")
    assert node.policy.kill_reason(RAFT) == "restarting together with wal-0"
    assert node.policy.overdue_actors(node.now) == ()


def test_a_pause_of_the_supervisor_is_nobodys_silence(node: Node) -> None:
    node.now += 60.0
    node.policy.handle_timer(node.now)
    assert node.ready() == Actions()
    assert node.wait(5.5, silent=(APPLY,)).kill == (APPLY,)


def test_a_starting_actor_may_be_silent_until_it_counts_as_failed_to_start() -> None:
    node = Node()
    node.ready()
    assert node.wait(60.0, silent=(WAL,)) == Actions()
    stop = node.wait(0.5, silent=(WAL,)).stop
    assert stop.exit_code is ExitCode.FAILED
    assert mentions(stop.reason, "wal-0", "start", "60 s")


def test_an_actor_that_waits_for_a_quorum_is_not_failed(node: Node) -> None:
    for _ in range(200):
        node.now += 0.5
        for key in ALL:
            node.policy.record_report(key, node.now, is_ready=False)
        node.policy.handle_timer(node.now)
        assert node.ready() == Actions()


def test_a_late_report_of_a_killed_actor_does_not_revive_it(node: Node) -> None:
    node.exit(RAFT, 1)
    node.report(WAL)
    assert node.policy.phase(WAL) is Phase.KILLED


def test_nothing_is_started_after_a_stop(node: Node) -> None:
    node.policy.stop()
    assert node.exit(WATCH, 0) == Actions(exited=(WATCH,))
    assert node.wait(10.0, silent=ALL) == Actions()


def test_a_start_may_compute_as_long_as_it_makes_progress():
    node = Node()
    node.ready()
    node.kernel[APPLY] = lambda now: Activity(b"R", cpu_seconds=now)
    for _ in range(3):
        assert node.wait(CONFIG.start_seconds_max - 1, silent=(APPLY,)) == Actions()
        node.policy.record_progress(APPLY)
    assert node.wait(CONFIG.start_seconds_max + 1, silent=(APPLY,)).stop is not None


def seconds_until_a_shortage_stops(node: Node) -> float:
    began = node.now
    while node.exit(APPLY, ExitCode.SHORTAGE).stop is None and node.now < began + 100:
        assert node.wait(0.5, silent=(APPLY,)).start == (APPLY,)
    return node.now - began


def test_a_shortage_counts_only_once_it_has_outlasted_the_restart_window() -> None:
    node = Node()
    node.run()
    assert seconds_until_a_shortage_stops(node) == 32


def test_limits_under_which_an_actor_has_never_run_stop_the_member_at_once() -> None:
    node = Node()
    node.ready()
    assert seconds_until_a_shortage_stops(node) == 2


def test_an_actor_is_not_stuck_while_the_kernel_cannot_be_asked() -> None:
    node = Node()
    node.run()
    for _ in range(10):
        node.policy.assume_active(APPLY, node.now)
        assert node.wait(1, silent=(APPLY,)).kill == ()
