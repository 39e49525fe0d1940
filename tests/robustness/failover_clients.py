"""The clients that `make suite NAME=failovers` runs through the load balancer, and the checks on their results."""

from __future__ import annotations

import asyncio
import itertools
import json
import math
import time
from dataclasses import dataclass, field, replace
from http.client import HTTPException

from bench.peers.build import build_program
from bench.systems.apiserver import Refusal
from bench.systems.member import Member, MemberPlan
from bench.systems.regions import BALANCER_PORT, PATIENCE_SECONDS
from tests.integration.cluster import wait_until
from tests.rig.background import Background
from tests.robustness import calls
from tests.robustness.callers import GrpcCaller
from tests.robustness.changes import Changes, Timeline
from tests.robustness.checkers.whole_history import (
    assert_no_violation,
    check_history,
)
from tests.robustness.cutover import LockingLoad
from tests.robustness.history import PREFIX, Outcome, WatchRecord
from zetcd.client.watch_stream import WatchCompacted
from zetcd.errors import IsStandby, ZetcdError

URL = f"http://127.0.0.1:{BALANCER_PORT}"
_CONFIG_MAPS = "/api/v1/namespaces/default/configmaps"
#: The lock holder's TTL must exceed the longest network partition, because the primary does not renew leases while it
#: is on hold.
_HOLDER_TTL_SECONDS = 20


@dataclass
class Disaster:
    """Describes a forced promotion and the data that it is allowed to lose."""

    #: The time at which the region was lost, and the time at which it was confirmed to have stopped serving after it
    #: came back.
    began: float
    ended: float = math.inf
    #: The latest revision that the standby had replicated.
    revision: int = 0
    #: The revision at which the promoted cluster continued.
    raised: int = 0
    #: The lost primary's history since the previous disaster, including the revisions that were lost.
    changes: Changes = field(default_factory=dict)

    def loses(self, revision):
        return self.revision < revision < self.raised

    def voids(self, operation):
        """Return whether a response came from the lost primary and is not part of the surviving history."""
        is_late = operation.returned > self.began and operation.revision == self.revision
        is_allowed = operation.invoked < self.ended or not operation.is_ordered
        return is_allowed and (is_late or self.loses(operation.revision))


class BalancedLoad(LockingLoad):
    """The steady workload, plus two clients that contend for a lock.

    A watcher whose revision has been compacted starts over, as a cache would.
    """

    def __init__(self, seed):
        super().__init__({"the balancer": URL}, seed, slowdown=10)

    def _contenders(self):
        return [GrpcCaller(BALANCER_PORT) for _ in range(2)]

    async def _roam(self, endpoints):
        await self._watch("second watch", endpoints[0])

    async def _watch(self, name, endpoint):
        history = self._new_watch(name)
        async with self._client([endpoint]) as client:
            while self._wants_more(history):
                try:
                    await self._follow(client, history)
                except WatchCompacted as error:
                    history.ended = str(error)
                    history = self._new_watch(name)
                    history.start_revision = error.compact_revision + 1
                except ZetcdError:
                    await asyncio.sleep(0.1)

    async def _follow(self, client, history):
        async with await client.watch_prefix(PREFIX, start_revision=history.revision + 1) as watch:
            while self._wants_more(history):
                if self._is_ending:
                    watch.request_progress()
                if response := await watch.next(0.2):
                    history.records.append(
                        WatchRecord(time.monotonic(), response.header.revision, response.events)
                    )


def check_survivors(history, disasters, last_changes):
    """Run the checkers on the surviving history.

    ``last_changes`` contains the changes made since the last disaster.
    """
    changes = {
        revision: events
        for disaster in disasters
        for revision, events in disaster.changes.items()
        if revision <= disaster.revision
    } | last_changes
    operations = [
        replace(each, outcome=Outcome.UNKNOWN, response=None)
        if any(disaster.voids(each) for disaster in disasters)
        else each
        for each in history.operations
        # A request that a standby rejected has no effect, except that a lock request may already have joined the queue.
        if not isinstance(each.error, IsStandby) or isinstance(each.request, calls.Claim)
    ]
    # Leases do not survive a disaster, so each period between disasters is checked separately.
    starts, ends = [0, *(e.ended for e in disasters)], [*(e.began for e in disasters), math.inf]
    periods = list(zip(starts, ends, strict=True))

    def changes_for(watch):
        earlier = (each.changes for each in disasters if watch.start_revision < each.raised)
        return next(earlier, last_changes)

    assert_no_violation(check_history(history, Timeline(operations, changes), periods, changes_for))


class LockHolder(Member):
    """Runs ``etcdctl lock``, a real clientv3 program that holds a lock until it loses its lease."""

    def __init__(self, number, directory):
        flags = ("--endpoints", URL, "--dial-timeout=60s", f"--ttl={_HOLDER_TTL_SECONDS}")
        command = (str(build_program("etcdctl")), "lock", "job", *flags)
        super().__init__(MemberPlan(f"holder{number}", command, ""), directory)

    def lease(self):
        """Return the id of the lease used to acquire the lock, or 0 if the lock has not been acquired yet."""
        keys = [each for each in self.log.read_text().split("\n")[:-1] if each.startswith("job/")]
        return int(keys[0].removeprefix("job/"), 16) if keys else 0

    def wait_owning(self):
        wait_until(lambda: self.lease() or self.has_ended(), "the lock is taken", PATIENCE_SECONDS)
        assert not self.has_ended(), self.log_tail()

    def wait_renewing(self, client):
        """Wait until a lease renewal reaches the cluster that ``client`` is connected to."""
        left = [client.time_to_live(self.lease()).ttl]

        def is_renewed():
            time.sleep(0.2)
            left.append(client.time_to_live(self.lease()).ttl)
            assert left[-1] >= 0, f"the lock was lost: {self.log_tail()}"
            return left[-1] > left[-2]

        wait_until(is_renewed, "the holder renews its lease", PATIENCE_SECONDS)


class ConfigMaps(Background):
    """Creates ConfigMaps through a real kube-apiserver."""

    def __init__(self, apiserver):
        super().__init__()
        self._apiserver = apiserver
        #: The revision of each acknowledged ConfigMap, by name.
        self.created = {}
        self.failures = 0

    def work(self, _thread):
        with self._apiserver.connect() as connection:
            for number in itertools.count():
                if not self.continues(0.2):
                    return
                body = json.dumps({"metadata": {"name": f"map-{number}"}}).encode()
                try:
                    answer = connection.request(f"{_CONFIG_MAPS}?timeout=10s", body)
                    self.created |= _revisions([json.loads(answer)])
                except Refusal:
                    self.failures += 1
                except ConnectionError, HTTPException:
                    # The apiserver may abort a request at its timeout. The next request opens a new connection.
                    self.failures += 1
                    connection.close()

    def wait_consistent(self, disasters):
        """Wait until the apiserver accepts writes and has cached all surviving ConfigMaps and no lost ones."""
        goal = len(self.created) + 2
        wait_until(
            lambda: self.assert_well() or len(self.created) >= goal,
            "the apiserver writes",
            PATIENCE_SECONDS,
        )
        created = self.created.copy()
        kept = {name: at for name, at in created.items() if not any(e.loses(at) for e in disasters)}

        def agrees():
            time.sleep(0.2)
            try:
                with self._apiserver.connect() as connection:
                    listed = json.loads(connection.request(f"{_CONFIG_MAPS}?resourceVersion=0"))
            except Refusal:
                return False
            return {n: at for n, at in _revisions(listed["items"]).items() if n in created} == kept

        wait_until(agrees, "the apiserver's cache has the surviving ConfigMaps", PATIENCE_SECONDS)


def _revisions(items):
    return {each["metadata"]["name"]: int(each["metadata"]["resourceVersion"]) for each in items}
