"""Measures the gRPC gateway's CPU time per request.

This covers the transport, protobuf encoding, batching and reads, but not message passing between actors.

    python -m bench.micro.etcd_gateway [--seconds 3] [WORKLOAD …]

The load comes from the benchmark's Go clientv3 client, which runs in separate processes. The work of the raft and apply
actors is done synchronously in this process, on a store without a log, and its time is subtracted from the result. To
measure the compiled modules, run ``make wheel`` and then
``PYTHONSAFEPATH=1 PYTHONPATH=build/release:. python -m bench.micro.etcd_gateway``.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import socket
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path

import uvloop

from bench.drivers import load_keys, run_go
from bench.micro.gateway_put import options
from bench.workloads import chosen
from zetcd.common.compiled import kind_of_modules
from zetcd.core.apply import Applier, ApplierOptions, Identity, initialise
from zetcd.core.lease import Lessor
from zetcd.gateway.etcd import EtcdGateway
from zetcd.gateway.transport.grpc_server import GrpcServer
from zetcd.gateway.transport.http import HttpEvent
from zetcd.messages.cluster import Member
from zetcd.messages.node import (
    LeaderInfo,
    MemberTable,
    Propose,
    ReadIndex,
    ReadIndexResult,
    Role,
)
from zetcd.messages.raft import EntryType, LogEntry
from zetcd.runtime.lmdb.backend import LmdbBackend

WORKLOADS = ("put-1", "put-100", "put-1000", "get-1", "get-100", "get-1000", "get-serializable-100")
NODE_ID = 1


class Member1:
    """A gateway with stand-ins for the raft and apply actors that commit and apply proposals immediately."""

    def __init__(self, directory: Path) -> None:
        """Start with an empty store."""
        self._backend = LmdbBackend(directory, map_bytes=1 << 32)
        members = (Member(NODE_ID),)
        initialise(self._backend, Identity(1, NODE_ID), members)
        self._applier = Applier(self._backend, Lessor(), ApplierOptions(NODE_ID))
        self._index = 0
        self.core = EtcdGateway(options())
        self.core.service.set_backend(self._backend)
        for told in (MemberTable(members), LeaderInfo(1, NODE_ID, Role.LEADER)):
            self.core.step_node(told, 0.0)
        self.turns = self.calls = 0
        #: CPU time spent on work that belongs to the raft and apply actors.
        self.elsewhere_seconds = 0.0

    def handle(self, events: Sequence[HttpEvent], now: float) -> None:
        """Process a batch of calls, simulate the other actors' replies, and pass the responses to the transport."""
        self.turns += 1
        self.calls += len(events)
        self.core.step_calls(events, now)
        while to_raft := self.core.ready(now).to_raft:
            for message in to_raft:
                if isinstance(message, Propose):
                    self._apply(message, now)
                elif isinstance(message, ReadIndex):
                    self.core.step_node(ReadIndexResult(message.request_id, self._index), now)

    def _apply(self, proposal: Propose, now: float) -> None:
        before = time.process_time()
        self._index += 1
        entry = LogEntry(EntryType.NORMAL, 1, self._index, proposal.data)
        output = self._applier.apply_entries((entry,), now)
        if self._applier.key_counts.has_step:
            self._applier.count_step()
        self.elsewhere_seconds += time.process_time() - before
        for due in output.results:
            self.core.step_node(due.results, now)


async def measure(member: Member1, names: Sequence[str], seconds: float) -> None:
    """Serve each workload in sequence and print its CPU cost."""
    loop = asyncio.get_running_loop()
    server = GrpcServer(member.core.transport, member, loop=loop)
    listener = socket.socket()
    listener.bind(("127.0.0.1", 0))
    await server.listen(listener)
    endpoint = f"127.0.0.1:{listener.getsockname()[1]}"
    for workload in chosen(list(names)):
        spec = workload.spec([endpoint], seconds=seconds, warmup=0.0)
        if spec.get("preload"):
            await asyncio.to_thread(load_keys, spec)
            spec["is_loaded"] = True
        turns, calls, elsewhere = member.turns, member.calls, member.elsewhere_seconds
        before = time.process_time()
        report = await asyncio.to_thread(run_go, spec)
        spent = time.process_time() - before - (member.elsewhere_seconds - elsewhere)
        print(
            f"{workload.name:<22}{1e6 * spent / report.operations:8.1f} us a call"
            f"{report.rate:10,.0f} calls/s{(member.calls - calls) / (member.turns - turns):8.1f} a turn",
            flush=True,
        )
    await server.stop(0.0)


def main() -> None:
    """Run the benchmark and print the results."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("names", nargs="*", default=WORKLOADS, metavar="WORKLOAD")
    parser.add_argument("--seconds", type=float, default=3.0)
    arguments = parser.parse_args()
    print(kind_of_modules())
    # Use the same scheduling policy as the gateway, but do not let the client child process inherit it.
    os.sched_setscheduler(0, os.SCHED_BATCH | os.SCHED_RESET_ON_FORK, os.sched_param(0))
    with tempfile.TemporaryDirectory() as directory:
        uvloop.run(measure(Member1(Path(directory)), arguments.names, arguments.seconds))


if __name__ == "__main__":
    main()
