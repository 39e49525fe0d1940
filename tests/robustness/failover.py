"""Implements `make failovers`, which tests random role swaps and disasters between two regions.

The regions run behind HAProxy and are under load.

For each seed, the regions are set up once and then go through several failovers. After each failover, the new primary
must serve all clients without any of them being restarted. Finally, the checkers verify the history of the entire run.
"""

from __future__ import annotations

import random
import tempfile
import time
import traceback
from contextlib import ExitStack, closing
from pathlib import Path

import click

from bench.guard import Directory
from bench.systems.apiserver import Apiserver
from bench.systems.regions import PATIENCE_SECONDS, regions_missing, two_regions
from tests.integration.cluster import wait_until
from tests.robustness.cutover import changes_at
from tests.robustness.failover_clients import (
    BalancedLoad,
    ConfigMaps,
    Disaster,
    LockHolder,
    violations_of,
)
from tests.robustness.history import Outcome
from zetcd.messages.standby import Outcome as Answered
from zetcd.messages.standby import SwitchRequest
from zetcd.runtime.standby_socket import MemberSocket

#: Failovers run in groups, each of which is a random permutation of this list.
_KINDS = ("exchange", "cut", "cut", "disaster", "disaster in a cutover")
#: A busy machine may miss the 1.6 s cutover deadline several times.
_TRIES = 20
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
            self._maps = ConfigMaps(apiserver)
            self._maps.start()
            self._stack.callback(self._maps.end)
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
            self._cut_over_until(step, lambda: self._cut_for(seconds, rng))
            self._wait_writes()
        elif kind == "exchange":
            self._say("exchange")
        if kind.startswith("disaster"):
            self._disaster(rng, 0 if kind == "disaster" else step)
        else:
            self._exchange()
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

    # --- role swaps ---------------------------------------------------------------------------------

    def _cut_over(self, step=0, strike=None):
        """Run the cutover command once, and return its exit code and output.

        ``strike`` is called when the command reports ``step``.
        """
        said = ""
        with self._standby.run("cutover", number=self._number) as command:
            for line in command.stdout:
                said += line
                if line.startswith(f"{step}/7"):
                    strike()
        with (self._balancer.directory.path / "cutovers.log").open("a") as log:
            log.write(said)
        assert "Traceback" not in said, said
        assert "differ" not in said, said
        return command.returncode, said

    def _cut_over_until(self, step, strike):
        for _ in range(_TRIES):
            if f"{step}/7" in (said := self._cut_over(step, strike)[1]):
                return
            self._wait_writes()
        raise AssertionError(f"no command came to step {step}: {said}")

    def _exchange(self):
        for _ in range(_TRIES):
            code, said = self._cut_over()
            if code == 0:
                return
            self._wait_writes()
        raise AssertionError(f"no cutover has succeeded: {said}")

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
            self._cut_over_until(step, strike)
        else:
            self._network.cut(old.machine, new.machine)
            time.sleep(rng.uniform(0, 2))
            strike()
        if not _record_of(new).is_standby:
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
        disaster.revision = _record_of(new).revision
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
        _wait(lambda: _record_of(old).is_standby, f"{old.name} is demoted")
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
            return changes_at(client, earlier[-1].raised + 1 if earlier else 1)

    def _check(self):
        history, changes = self._load.history, self._changes(self._primary, self._disasters)
        violations = list(violations_of(history, self._disasters, changes))
        assert not violations, "\n".join(each[:1000] for each in violations[:8])
        assert self._load.locks_taken(), "no lock was taken"
        self._say(
            f"checked {history.count(Outcome.OK)} answers, {self._load.locks_taken()} locks "
            f"and {len(self._maps.created)} ConfigMaps"
        )


def _wait(condition, what):
    def paced():
        time.sleep(0.1)
        return condition()

    wait_until(paced, what, PATIENCE_SECONDS)


def _record_of(region):
    """Fetch the region's role using a linearizable read."""
    with closing(MemberSocket(region.configs[0])) as member:
        _wait(
            lambda: member.request(SwitchRequest(), PATIENCE_SECONDS).outcome is Answered.DONE,
            f"{region.name} has a quorum",
        )
        return member.request(SwitchRequest(), PATIENCE_SECONDS).record


@click.command()
@click.option("--seed", default=1, help="The first seed.")
@click.option("--count", default=1, type=click.IntRange(1), help="How many seeds.")
@click.option("--failovers", default=10, type=click.IntRange(1), help="Failovers of each seed.")
@click.option("--members", default=3, type=click.IntRange(1, 5), help="Members in each region.")
@click.option("--apiserver", required=True, type=click.Path(exists=True, path_type=Path))
def main(seed, count, **options):
    """Test each seed, keeping the files of failed runs."""
    if reason := regions_missing():
        raise SystemExit(reason)
    failed = [each for each in range(seed, seed + count) if not _passes(each, **options)]
    click.echo(
        f"{count - len(failed)} of {count} seeds passed, with {options['failovers']} failovers each"
    )
    if failed:
        raise SystemExit(f"failed: {failed}; replay one with: make failovers SEED={failed[0]}")


def _passes(seed, failovers, members, apiserver):
    directory = Directory(f"zetcd-failover-{seed}", Path(tempfile.gettempdir()))
    began = time.monotonic()
    click.echo(f"seed {seed}:")
    try:
        with two_regions(directory, members) as regions:
            Failovers(seed, regions, lambda text: click.echo(f"  {text}")).run(failovers, apiserver)
    except Exception:  # noqa: BLE001 - a seed that breaks has failed, and the next one follows
        click.echo(f"  FAILED; its files are in {directory.path}\n{traceback.format_exc()}")
        return False
    click.echo(f"  passed in {time.monotonic() - began:.0f} s")
    directory.remove()
    return True


if __name__ == "__main__":
    main()
