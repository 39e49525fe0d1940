"""Implements `make suite NAME=cutovers`, which migrates from etcd under load while killing processes at random.

The source is a three-member etcd cluster with TLS and authentication.

Each round starts the workload and injects a fault into up to three cutover attempts. It then retries the cutover until
an attempt is decided, runs more load, and finally runs the checkers. After each fault, service to clients must resume
without manual intervention.
"""

from __future__ import annotations

import asyncio
import random
import signal
import subprocess
import time
from contextlib import closing, redirect_stderr, redirect_stdout
from dataclasses import replace
from functools import partial
from io import StringIO

from tests.integration.cluster import PATIENCE_SECONDS, wait_until
from tests.integration.standby.scene import Etcd, Standby
from tests.rig.seeds import Suite, seeded
from tests.robustness import calls
from tests.robustness.callers import GrpcCaller, methods_of, record
from tests.robustness.changes import Timeline, changes_of
from tests.robustness.checkers.whole_history import (
    assert_no_violation,
    check_history,
    watch_to_the_end,
)
from tests.robustness.history import PREFIX, Operation, Outcome
from tests.robustness.load import OPERATION_SECONDS_MAX, Load
from zetcd.client.grpc.transport import tls_context
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.kv import PutRequest
from zetcd.messages.lease import LeaseGrantRequest, LeaseKeepAliveRequest, LeaseRevokeRequest
from zetcd.messages.standby import Outcome as Answered
from zetcd.messages.standby import Phase, SwitchRequest
from zetcd.runtime.standby_socket import MemberSocket
from zetcd.standby.source import SourceClient

#: Each fault specifies what to kill, except for the last one, which suspends the command until the replicators have
#: abandoned its attempt.
FAULTS = (
    "command",
    "replicator",
    "member",
    "etcd",
    "command and replicators",
    "command and member",
    "two members",
    "late command",
)
#: A busy machine may miss the 2 s cutover deadline several times.
_TRIES = 20
_LOCK_TTL_SECONDS = 5
#: A suspended command may still raise its alarm after it resumes. etcd then rejects writes until a replicator disarms
#: the alarm.
_REFUSED_BY_THE_ALARM = "nothing explains it: etcdserver: corrupt cluster"
#: The pause after each call. It keeps the load low, because thirty processes share the machine and a cutover must
#: finish within 2 s.
_REST_SECONDS = 0.15


class LockingLoad(Load):
    """A slowed-down version of the steady workload, plus clients that contend for a single lock."""

    def _contenders(self):
        """Return a caller for each contender."""
        raise NotImplementedError

    def locks_taken(self):
        return sum(
            each.is_ok and isinstance(each.request, calls.Claim) for each in self.history.operations
        )

    async def perform(self, client, number, request):
        response = await super().perform(client, number, request)
        await asyncio.sleep(_REST_SECONDS)
        return response

    def _start(self):
        super()._start()
        for caller in self._contenders():
            self._workers.append(self._thread.loop.create_task(self._contend(caller)))

    async def _contend(self, caller):
        number = self._new_client_number()
        rng = random.Random(number)

        async def ask(request, seconds=OPERATION_SECONDS_MAX):
            method = methods_of(type(request))[0]
            operation = Operation(number, request, time.monotonic(), method=method, is_steady=False)
            self.history.operations.append(operation)
            return await record(operation, caller.call(operation, seconds))

        while not self._is_ending:
            await asyncio.sleep(0.05)
            if not (lease := await ask(LeaseGrantRequest(_LOCK_TTL_SECONDS))):
                continue
            # This extra key makes the end of the lease distinguishable from an ordinary delete.
            await ask(PutRequest(PREFIX + b"alive/%x" % lease.id, b"%x" % lease.id, lease.id))
            if claimed := await ask(calls.Claim(PREFIX + b"lock", lease.id)):
                for _ in range(rng.randrange(4)):
                    await asyncio.sleep(0.3)
                    await ask(LeaseKeepAliveRequest(lease.id))
                await ask(calls.Unlock(claimed.key))
            await ask(LeaseRevokeRequest(lease.id))
        caller.close()


class SecureLoad(LockingLoad):
    """A workload that uses certificates and a password, with one lock contender per member."""

    def __init__(self, etcd, seed):
        super().__init__({each.name: each.client_url for each in etcd.members}, seed)
        self._etcd = etcd

    def _options(self, endpoints, seconds):
        given, options = self._etcd.options, super()._options(endpoints, seconds)
        return replace(options, tls=given.tls, user=given.user, password=given.password)

    def _contenders(self):
        tls = tls_context(self._etcd.options.tls)
        return [GrpcCaller(member.client_port, tls) for member in self._etcd.members]


def record_of(config):
    """Fetch a cluster's role from one of its members, using a linearizable read."""
    with closing(MemberSocket(config)) as member:

        def answer():
            response = member.request(SwitchRequest(), PATIENCE_SECONDS)
            return response if response.outcome is Answered.DONE else None

        return wait_until(answer, "the cluster has a quorum", 2 * PATIENCE_SECONDS).record


def cut_over(start, wait_writes, log, step=0, strike=None):
    """Repeat the cutover command that ``start`` returns until it succeeds, and append its output to ``log``.

    If a ``step`` is given, repeat it only until it reports that step, and call ``strike(command)`` at that moment.
    """
    for _ in range(_TRIES):
        said = ""
        with start() as command:
            for line in command.stdout:
                said += line
                if line.startswith(f"{step}/7"):
                    strike(command)
        with log.open("a") as file:
            file.write(said)
        assert "Traceback" not in said, said
        assert "differ" not in said, said
        if f"{step}/7" in said if step else command.returncode == 0:
            return
        wait_writes()
    raise AssertionError(f"no command came to step {step or 7}: {said}")


class Round:
    """A single migration. `run` fails if any guarantee is violated."""

    def __init__(self, seed, directory, say=lambda _: None):
        self._seed, self._rng = seed, random.Random(seed)
        self._directory, self._say = directory, say

    def run(self, faults=None):
        """Run the migration.

        ``faults`` is a list of (fault, step) pairs, where each fault is injected after its step. By default, the pairs
        are chosen at random.
        """
        rng = self._rng
        if faults is None:
            faults = [(rng.choice(FAULTS), rng.choice((2, 3, 3, 4, 4, 5, 6))) for _ in range(3)]
        with Etcd(self._directory / "etcd", 3, is_secure=True) as self._etcd:
            # The lock contenders authenticate by certificate only.
            self._etcd.client.user_add("anybody", no_password=True)
            self._etcd.client.user_grant_role("anybody", "root")
            self._standby = Standby(self._directory / "zetcd", self._etcd, 3)
            self._load = SecureLoad(self._etcd, self._seed)
            try:
                with redirect_stdout(StringIO()), redirect_stderr(StringIO()):
                    self._standby.start_passing()
                self._load.start()
                self._wait_writes()
                self._move(faults)
                self._load.stop()
                self._check(has_late_alarm=any(fault == "late command" for fault, _ in faults))
            finally:
                self._load.close()
                self._standby.close()

    def _record(self):
        return record_of(self._standby.nodes[0].config)

    def _wait_writes(self):
        for name in self._load.members:
            goal = self._load.writes_at(name) + 3
            wait_until(
                lambda name=name, goal=goal: self._load.writes_at(name) >= goal, f"writes at {name}"
            )
        self._load.assert_well()

    def _move(self, faults):
        for fault, step in faults:
            if self._record().is_standby:
                self._hurt(fault, step)
                self._wait_writes()
        said = ""
        for _ in range(_TRIES):
            began = time.monotonic()
            with self._command(self._rng.randrange(3)) as command:
                said = command.communicate(timeout=2 * PATIENCE_SECONDS)[0]
            self._wait_writes()
            if "3/7" in said:
                gap = self._load.longest_gap(began, time.monotonic())
                self._say(
                    f"{'abandoned' if command.returncode else 'decided'} with a gap of {gap:.2f} s"
                )
            assert "differ" not in said, said
            if command.returncode == 0:
                break
        assert "7/7 Prove" in said, said
        assert "can no longer be compared" not in said, said

    def _command(self, number):
        line = self._standby.command("cutover", number=number)
        return subprocess.Popen(line, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def _hurt(self, fault, step):
        """Inject a fault shortly after the cutover command reports ``step``, then restart any killed processes."""
        rng, standby = self._rng, self._standby
        where, victim = rng.randrange(3), rng.randrange(3)
        strike = partial(self._strike, fault, victim, rng.choice((0, 0.002, 0.01, 0.03)))
        log = self._directory / "cutovers.log"
        cut_over(partial(self._command, where), self._wait_writes, log, step, strike)
        self._say(f"{fault} after step {step}")
        standby.start_missing()
        for number in range(3):
            if standby.replicators[number].process is None:
                standby.start_replicator(number)
            if self._etcd.members[number].process is None:
                self._etcd.members[number].start()

    def _strike(self, fault, victim, delay, command):
        time.sleep(delay)
        standby = self._standby
        if fault == "late command":
            command.send_signal(signal.SIGSTOP)
            try:
                self._wait_writes()
                wait_until(lambda: self._record().phase is Phase.OPEN, "the attempt has ended")
            finally:
                command.send_signal(signal.SIGCONT)
        if fault.startswith("command"):
            command.kill()
        if fault == "two members":
            for each in (victim, victim - 1):
                standby.nodes[each].kill()
        if fault.endswith("replicators"):
            for each in standby.replicators:
                each.kill()
        victims = {
            "replicator": standby.replicators,
            "member": standby.nodes,
            "etcd": self._etcd.members,
        }
        if (kind := fault.split()[-1]) in victims:
            victims[kind][victim].kill()

    def _check(self, *, has_late_alarm):
        history, decided = self._load.history, self._record()
        hidden = replace(self._etcd.options, endpoints=(self._etcd.members[0].hidden_url,))
        with SourceClient(hidden) as source:
            old = source.call("KV/Range", pb.RangeRequest(key=b"k"), pb.RangeResponse, 20).header
        assert old.revision == decided.revision, "etcd has changed after the decision"
        with self._standby.client() as client:
            timeline = Timeline(history.operations, changes_of(watch_to_the_end(client)))
        excused = _REFUSED_BY_THE_ALARM if has_late_alarm else ""
        assert_no_violation(check_history(history, timeline), excused)
        assert decided.revision < max(e.revision for e in history.operations if e.is_mutation)
        locks = self._load.locks_taken()
        assert locks, "no lock was taken"
        self._say(f"{history.count(Outcome.OK)} answers, {locks} locks")


@seeded
def main(seed, count):
    """Migrate from etcd under load, keeping the files of failed rounds."""
    Suite("cutovers", lambda seeds, *rest: Round(seeds[0], *rest).run()).main(seed, count)


if __name__ == "__main__":
    main()
