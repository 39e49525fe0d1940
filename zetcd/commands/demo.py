"""Demonstrates put, get and watch on a new cluster, and suggests commands to try next."""

from __future__ import annotations

import shlex
import time
from collections.abc import Callable, Sequence

from zetcd.client import Client
from zetcd.runtime.processes.process import sibling_command

_KEY = b"greeting"
_TIMEOUT_SECONDS = 10.0


def run_demo(endpoints: Sequence[str], report: Callable[[str], None]) -> None:
    """Put, get and watch a key using the client library, and print each step and how long it took.

    Args:
        endpoints: the nodes' native protocol URLs.
        report: a function that prints a line of output.

    Raises:
        ZetcdError: a request to the cluster failed.
    """
    last = endpoints[-1]
    with (
        Client(endpoints, timeout=_TIMEOUT_SECONDS) as client,
        Client(last, timeout=_TIMEOUT_SECONDS) as other,
        other.watch(_KEY) as watch,
    ):
        began = time.monotonic()
        revision = client.put(_KEY, b"hello").header.revision
        report(
            f"  put greeting = hello: persisted by a quorum in {_ms(began)}, revision {revision}"
        )
        began = time.monotonic()
        value = other.get(_KEY).kvs[0].value.decode()
        report(f"  get greeting from {last}: {value} (linearizable read, {_ms(began)})")
        response = watch.next(_TIMEOUT_SECONDS)
        assert response is not None, "the watch did not deliver the put event"
        event = response.events[0]
        shown = f"{event.type.name} {event.kv.key.decode()} = {event.kv.value.decode()}"
        report(f"  watch on {last}: {shown}, revision {event.kv.mod_revision}")
        members = client.member_list().members
    # etcdctl reads the same variable as zetcdctl, so suggest the URLs that both can use.
    for line in next_steps(
        sorted(url for each in members for url in each.client_urls) or endpoints
    ):
        report(line)


def next_steps(endpoints: Sequence[str]) -> list[str]:
    """Return suggested commands for the user to try in another terminal."""
    control = shlex.quote(sibling_command("zetcdctl"))
    return [
        "try these commands in another terminal:",
        f"  export ETCDCTL_ENDPOINTS={shlex.quote(','.join(endpoints))}",
        f"  {control} put key value",
        f"  {control} get key",
        f"  {control} watch key",
        f"  {control} status",
    ]


def _ms(began: float) -> str:
    return f"{(time.monotonic() - began) * 1000:.1f} ms"
