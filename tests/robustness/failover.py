"""Implements `make suite NAME=failovers`, which tests random role swaps and disasters between two regions.

The regions run behind HAProxy and are under load.

For each seed, the regions are set up once and then go through several failovers. After each failover, the new primary
must serve all clients without any of them being restarted. Finally, the checkers verify the history of the entire run.
"""

from __future__ import annotations

import random
import time
from contextlib import ExitStack, closing
from functools import partial
from pathlib import Path

import click
import pytest

from bench.guard import Directory
from bench.peers.build import build_program
from bench.systems.apiserver import Apiserver
from bench.systems.regions import PATIENCE_SECONDS, regions_missing, two_regions
from tests.integration.cluster import wait_until
from tests.rig.seeds import Suite, seeded
from tests.robustness.changes import changes_of
from tests.robustness.checkers.whole_history import (
    watch_to_the_end,
)
from tests.robustness.cutover import cut_over, record_of
from tests.robustness.failover_clients import (
    BalancedLoad,
    ConfigMaps,
    Disaster,
    LockHolder,
    check_survivors,
)
from tests.robustness.history import Outcome

#: Failovers run in groups, each of which is a random permutation of this list.
_KINDS = ("exchange", "cut", "cut", "disaster", "disaster in a cutover")
_APISERVER_PORT = 6443


class Failovers:
    """Runs the failovers for one seed. `run` fails if any guarantee is violated."""

    def __init__(self, seed, regions, say):
        self._rng, self._say = random.Random(seed), say
        self._network, self._primary, self._standby, self._balancer = regions
        self._load = BalancedLoad(seed)
        self._disasters = []

    def run(self, count, program):
        apiserver = Apiserver(program, self._balancer, _APISERVER_PORT)
        # Disable compaction, because the checkers need the complete history.
        running = apiserver.running(
            "--etcd-compaction-interval=0", until="/api/v1/namespaces/default"
        )
        with closing(self._load), running, ExitStack() as self._stack:
            self._maps = self._stack.enter_context(ConfigMaps(apiserver))
            self._start_holder()
            self._load.start()
            self._wait_served()
            kinds = [kind for _ in range(count) for kind in self._rng.sample(_KINDS, len(_KINDS))]
            for kind in kinds[:count]:
                self._fail_over(kind, random.Random(self._rng.random()))
            self._load.stop()
            self._check()

    def _fail_over(self, kind, rng):
        began, failures, step = time.monotonic(), self._maps.failures, rng.randint(1, 6)
        self._number = rng.randrange(len(self._standby.members))
        if kind == "cut":
            seconds = rng.uniform(0.3, 4.0)
            self._say(f"exchange, with the line cut for {seconds:.1f} s after step {step}")
            self._cut_over(step, lambda: self._cut_for(seconds, rng))
            self._wait_writes()
        elif kind == "exchange":
            self._say("exchange")
        if kind.startswith("disaster"):
            self._disaster(rng, 0 if kind == "disaster" else step)
        else:
            self._cut_over()
        self._primary, self._standby = self._standby, self._primary
        self._wait_served()
        with self._primary.client() as client:
            self._holder.wait_renewing(client)
        self._say(
            f"    {self._primary.name} serves after {time.monotonic() - began:.0f} s; "
            f"{self._maps.failures - failures} writes of the apiserver failed"
        )

    def _start_holder(self):
        self._holder = LockHolder(len(self._disasters), self._balancer.directory)
        self._stack.callback(self._holder.stop, 0.0)
        self._holder.start()

    def _wait_writes(self):
        goal = len(self._load.counters.write_times) + 5
        _wait(lambda: len(self._load.counters.write_times) >= goal, "the clients write")
        self._load.assert_well()

    def _wait_served(self):
        self._balancer.wait_turned(self._primary)
        self._standby.wait_following(self._primary)
        self._wait_writes()
        self._maps.wait_consistent(self._disasters)
        self._holder.wait_owning()
        for region in (self._primary, self._standby):
            _wait(
                lambda r=region: not r.findings() & {"two-primaries", "primary-replaced"},
                "no conflict is reported",
            )

    def _cut_for(self, seconds, rng):
        ends = rng.sample([self._primary.machine, self._standby.machine], 2)
        self._network.cut(*ends, is_one_way=rng.random() < 0.3)
        time.sleep(seconds)
        self._network.heal()

    def _cut_over(self, step=0, strike=None):
        start = partial(self._standby.run, "cutover", number=self._number)
        log = self._balancer.directory.path / "cutovers.log"
        cut_over(start, self._wait_writes, log, step, lambda _command: strike())

    # --- disasters ----------------------------------------------------------------------------------

    def _disaster(self, rng, step):
        old, new, loses_power = self._primary, self._standby, rng.random() < 0.7
        disaster = Disaster(time.monotonic())
        during = f" after step {step} of a cutover" if step else ""
        self._say(f"{old.name} loses its {'power' if loses_power else 'network'}{during}")

        def strike():
            self._network.isolate(old.machine)
            if loses_power:
                old.kill()

        if step:
            self._cut_over(step, strike)
        else:
            self._network.cut(old.machine, new.machine)
            time.sleep(rng.uniform(0, 2))
            strike()
        if not record_of(new.configs[0]).is_standby:
            # The cutover had already been decided, so no data is lost. The replicators must complete the cutover.
            self._wait_writes()
            self._network.heal()
            old.start()
            return
        self._promote(disaster)
        self._return(disaster, rng)
        old.seed(new)
        if rng.random() < 0.5:
            self._cut_for(3.0, rng)

    def _promote(self, disaster):
        new, holder = self._standby, self._holder
        _wait(
            lambda: (found := new.verdict()) and found.standby and found.standby.is_source_lost,
            "the loss is noticed",
        )
        with new.run("promote", "--lose-writes", number=self._number) as command:
            said = command.stdout.read()
        assert command.returncode == 0, said
        record = record_of(new.configs[0])
        disaster.revision, disaster.raised = record.revision, record.attempt
        self._disasters.append(disaster)
        self._balancer.wait_turned(new)
        self._start_holder()
        _wait(lambda: self._holder.lease() or holder.has_ended(), "the holder learns of its loss")
        assert holder.has_ended(), "the lock has two holders"
        self._wait_writes()
        self._maps.wait_consistent(self._disasters)

    def _return(self, disaster, rng):
        """Bring the lost region back without any action by an administrator.

        The old primary must stop serving, regardless of which region contacts the other.
        """
        old, new, returned_at = self._primary, self._standby, time.monotonic()
        old.start()
        for each in rng.choice(([], old.replicators, new.replicators)):
            each.stop(0.0)
        self._network.heal()
        if rng.random() < 0.3:
            self._cut_for(3.0, rng)
        for region in (old, new):
            _wait(
                lambda r=region: "primary-replaced" in r.findings(),
                f"{region.name} reports the replacement",
            )
        disaster.ended = time.monotonic()
        _wait(lambda: record_of(old.configs[0]).is_standby, f"{old.name} is demoted")
        self._balancer.wait_turned(new)
        new.start()
        disaster.changes = self._changes(old, self._disasters[:-1])
        lost = [
            each
            for each in self._load.history.operations
            if each.is_mutation and disaster.loses(each.revision)
        ]
        late = sum(each.returned > returned_at for each in lost)
        self._say(f"    {len(lost)} acknowledged writes were lost, {late} of them after the return")
        if self._holder.has_ended():
            # The lock holder exited because the old primary came back and reported that the lease was not found.
            self._holder.log.unlink()
            self._start_holder()

    # --- checkers -----------------------------------------------------------------------------------

    def _changes(self, region, earlier):
        with region.client() as client:
            return changes_of(watch_to_the_end(client, earlier[-1].raised + 1 if earlier else 1))

    def _check(self):
        history, changes = self._load.history, self._changes(self._primary, self._disasters)
        check_survivors(history, self._disasters, changes)
        assert self._load.locks_taken(), "no lock was taken"
        self._say(
            f"checked {history.count(Outcome.OK)} answers, {self._load.locks_taken()} locks "
            f"and {len(self._maps.created)} ConfigMaps"
        )


def _wait(condition, what):
    wait_until(condition, what, PATIENCE_SECONDS, pause=lambda: time.sleep(0.1))


@seeded
@click.option("--failovers", default=10, type=click.IntRange(1), help="Failovers of each seed.")
@click.option("--members", default=3, type=click.IntRange(1, 5), help="Members in each region.")
@click.option("--apiserver", required=True, type=click.Path(exists=True, path_type=Path))
def main(seed, count, failovers, members, apiserver):
    """Fail over between two regions, keeping the files of failed seeds."""

    def run(seeds, directory, say):
        if reason := regions_missing():
            pytest.skip(reason)
        # The regions' network has no route to Go's modules.
        build_program("etcdctl")
        with two_regions(Directory("run", directory), members) as regions:
            Failovers(seeds[0], regions, say).run(failovers, apiserver)

    Suite("failovers", run, variables=f"MEMBERS={members}").main(seed, count)


if __name__ == "__main__":
    main()
