"""Runs one layout on one system. `tests.layouts.comparison` starts this program in a new network namespace.

The program prints a line when its cluster is ready, and waits for a line on its input. Then it applies the fault under
load, and prints its `Outcome`.
"""

from __future__ import annotations

import sys
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path

import msgspec

from bench.guard import interruptible
from bench.systems.cluster import ClusterLate
from tests.layouts import faults
from tests.layouts.bystanders import LayoutBystanders
from tests.layouts.clients import ClientProcess, specs_of
from tests.layouts.deployment import PATIENCE_SECONDS, Deployment
from tests.layouts.layout import Layout
from tests.layouts.verdict import Outcome

_COMPACTION_SECONDS = 10
#: The members get this long to finish the first compaction, so that the fault does not always begin during one.
_FLUSH_SECONDS = 1
#: How long a watch may take to deliver an event once all members serve again. It covers gRPC's reconnection backoff.
_EVENT_SECONDS = 45


def measure(cluster: Deployment, clients: list[ClientProcess]) -> None:
    """Apply the fault while the clients make their calls."""
    layout = cluster.layout
    cluster.wait(
        lambda: all(each.events("ready") for each in clients), "clients start", PATIENCE_SECONDS
    )
    with compacting(cluster):
        time.sleep(_FLUSH_SECONDS)
        cluster.let_lead(0, PATIENCE_SECONDS)
        if layout.members == "one-behind":
            cluster.bring_back()
        log("the fault begins")
        began = time.monotonic()
        faults.impair(layout, cluster.devices)
        for client in clients:
            client.begin_calls()
        faults.sustain(layout, cluster.devices, began)
        log("the disks are healthy")


@contextmanager
def compacting(cluster: Deployment) -> Iterator[None]:
    """Compact past the start of the watches, and then periodically to the revision of the previous period."""
    number = 0 if cluster.layout.size == 1 else 1 - cluster.layout.impaired[0]
    is_over = threading.Event()

    def compact(header: dict) -> None:
        if cluster.call(number, "kv/compaction", revision=header["revision"]):
            log(f"compacted to revision {header['revision']}")

    def repeat(header: dict) -> None:
        while not is_over.wait(_COMPACTION_SECONDS):
            compact(header)
            header = cluster.call(number, "kv/range", key=b"quiet").get("header", header)

    compact(cluster.insist(number, "kv/put", key=b"filler")["header"])
    header = cluster.insist(number, "kv/put", key=b"filler")["header"]
    threading.Thread(target=repeat, args=(header,), daemon=True).start()
    try:
        yield
    finally:
        is_over.set()


def count(
    cluster: Deployment, clients: list[ClientProcess], bystanders: LayoutBystanders
) -> Outcome:
    """Wait for the cluster to recover, and find out which leases and watches have survived."""
    cluster.wait(
        lambda: all(each.has_finished_calls() for each in clients), "calls return", PATIENCE_SECONDS
    )
    cluster.wait_serving()
    cluster.insist(0, "kv/put", key=b"quiet")
    with suppress(ClusterLate):
        cluster.wait(
            lambda: (
                all(each.events("watch") for each in clients) and bystanders.have_watch_results()
            ),
            "events",
            _EVENT_SECONDS,
        )
    outcome = Outcome(stores=cluster.stores(), oom_kills=cluster.oom_kills())
    for client in clients:
        found = cluster.insist(0, "kv/range", key=f"lease/{client.spec.name}".encode())
        outcome.clients[client.spec.name] = client.counts(has_leased_key=bool(found.get("kvs")))
    outcome.clients |= bystanders.finish()
    return outcome


def log(text: str) -> None:
    print(datetime.now(UTC).isoformat(), f"({time.monotonic():.1f})", text, file=sys.stderr)


def main() -> None:
    system, layout, environment = msgspec.json.decode(sys.argv[1], type=tuple[str, Layout, dict])
    logs = Path(sys.argv[2])
    with interruptible(), ExitStack() as stack:
        log(f"starting {system}: {layout}")
        cluster = Deployment(system, layout, logs, stack)
        cluster.start(environment)
        log("the cluster is ready")
        print(flush=True)
        if sys.stdin.readline():
            specs = specs_of(layout, cluster)
            clients = [stack.enter_context(ClientProcess(each, logs).running()) for each in specs]
            bystanders = LayoutBystanders(cluster, logs, stack)
            measure(cluster, clients)
            print(msgspec.json.encode(count(cluster, clients, bystanders)).decode())
    log("finished")


if __name__ == "__main__":
    main()
