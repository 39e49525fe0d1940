"""Runs a soak test by keeping its programs running, injecting faults and collecting samples."""

from __future__ import annotations

import itertools
import multiprocessing
import os
import sys
import time
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from bench.guard import Directory
from bench.memory import memory_of
from bench.soak import samples
from bench.soak.faults import ROTATION
from bench.soak.load import run_clients
from bench.systems.apiserver import Apiserver
from bench.systems.cluster import Cluster, ClusterFailed
from bench.systems.member import Member, MemberPlan
from bench.systems.zetcd import zetcd_cluster
from zetcd.runtime.processes.process import die_with_parent

_FAULT_SECONDS: Final = 10.0
#: Use low limits so that the log, the history and the archive reach a steady size within half an hour.
_SETTINGS: Final = """
snapshot-count = 2000
snapshot-catchup-entries = 500
wal.segment-bytes = 3145728
snapshot.log-bytes-min = 1048576
"""
_APISERVER_FLAGS: Final = ("--etcd-compaction-interval=1m", "--event-ttl=2m")
_ARCHIVER_FLAGS: Final = ("--keep", "10m", "--base-every", "5m")


@dataclass(frozen=True)
class Options:
    """The soak test's command-line options."""

    program: Path
    output: Path
    minutes: float
    fault_minutes: float
    pace: float
    base_port: int


class Soak:
    """A cluster with an apiserver, an archiver and clients."""

    def __init__(self, options: Options) -> None:
        """Write the configuration files without starting any processes."""
        self._options = options
        self._cluster = zetcd_cluster(Directory("soak"), options.base_port)
        self._cluster.expects_dead_actors = True
        self._home = self._cluster.directory.path
        for path in self._home.glob("*/config.toml"):
            path.write_text(_SETTINGS + path.read_text())
        self._apiserver = Apiserver(options.program, self._cluster, options.base_port + 50)
        self._others = [self._apiserver.process(*_APISERVER_FLAGS), _archiver(self._cluster)]
        self._programs = [*self._cluster.members, *self._others]
        for each in self._programs:
            each.log = options.output / each.log.name
        # Run the clients in a separate process, because they use threads and this process needs to fork.
        self._clients = multiprocessing.get_context("fork").Process(
            target=self._run_clients, args=(os.getpid(),)
        )
        self._sample_at = 0.0

    def run(self) -> None:
        """Run for the configured duration, and then clean up everything except the samples and logs."""
        with self._cluster, ExitStack() as stack:
            for each in self._others:
                each.start()
                stack.callback(each.stop)
            self._clients.start()
            stack.callback(self._clients.kill)
            self._cause_faults(until=time.monotonic() + 60 * self._options.minutes)

    def _run_clients(self, parent: int) -> None:
        die_with_parent(parent)
        os.setsid()
        run_clients(self._cluster, self._apiserver, self._options.output, self._options.pace)

    def _cause_faults(self, until: float) -> None:
        for fault, number in itertools.cycle(ROTATION):
            self._observe(min(until, time.monotonic() + 60 * self._options.fault_minutes))
            if time.monotonic() >= until:
                return
            member = self._cluster.members[number]
            self._record(samples.Incident(fault.__name__, member.plan.name, is_planned=True))
            with fault(self._cluster, member):
                self._observe(time.monotonic() + _FAULT_SECONDS)

    def _observe(self, until: float) -> None:
        while (now := time.monotonic()) < until:
            if now >= self._sample_at:
                self._sample_at = now + samples.SAMPLE_SECONDS
                self._restart_ended()
                self._take_samples()
            time.sleep(min(until, self._sample_at) - now)

    def _restart_ended(self) -> None:
        if not self._clients.is_alive():
            raise ClusterFailed("the clients have crashed")
        for each in self._programs:
            if each.has_ended():
                self._record(samples.Incident("exit", each.plan.name, is_planned=False))
                each.stop()
                each.start()

    def _take_samples(self) -> None:
        found: list[samples.Record] = [samples.sample_directory("archive", self._home / "archive")]
        found += samples.sample_processes("clients", self._clients.pid or 0)
        for each in self._programs:
            name = each.plan.name
            if each.pid:
                found += samples.sample_processes(name, each.pid)
            if each.pid and each.plan.data_dir:
                found.append(samples.sample_directory(f"{name} data", each.plan.data_dir))
                found.append(samples.DiskSample(f"{name} tmpfs", memory_of(each.pid).tmpfs_bytes))
        samples.append(self._options.output, *found)

    def _record(self, incident: samples.Incident) -> None:
        print(f"{time.strftime('%X')} {incident.target}: {incident.name}", file=sys.stderr)
        samples.append(self._options.output, incident)


def _archiver(cluster: Cluster) -> Member:
    home = cluster.directory.path
    (home / "archive").mkdir()
    config = home / cluster.members[0].plan.name / "config.toml"
    command = (sys.executable, "-m", "zetcd", "backup", "run", str(config), *_ARCHIVER_FLAGS)
    plan = MemberPlan("archiver", (*command, "--to", str(home / "archive")), "")
    return Member(plan, cluster.directory)
