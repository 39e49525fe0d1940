"""One Python client of the comparison. `tests.layouts.clients` describes its input and output."""

from __future__ import annotations

import json
import os
import sys
import threading
import time
from collections.abc import Callable
from datetime import UTC, datetime
from functools import partial
from types import SimpleNamespace

from zetcd.client import Client, LeaseSession
from zetcd.errors import ZetcdError

_SETUP_SECONDS = 120


def report(kind: str, seconds: float = 0, error: str = "") -> None:
    event = {"at": datetime.now(UTC).isoformat(), "kind": kind, "seconds": seconds, "error": error}
    os.write(sys.stdout.fileno(), f"{json.dumps(event)}\n".encode())


def schedule(delay: float, kind: str, action: Callable[[], object]) -> None:
    """Run the action in its own thread after ``delay`` seconds, and report its outcome."""

    def run() -> None:
        began, reason = time.monotonic(), ""
        try:
            action()
        except ZetcdError as error:
            reason = f"{type(error).__name__}: {error}"
        report(kind, time.monotonic() - began, reason)

    timer = threading.Timer(delay, run)
    timer.daemon = True
    timer.start()


def main() -> None:
    spec = SimpleNamespace(**json.loads(sys.argv[1]))
    client = Client(spec.endpoints, timeout=spec.deadline)
    watch = client.watch("quiet", timeout=_SETUP_SECONDS)
    schedule(0, "watch", lambda: next(watch.events()))
    with LeaseSession(client, spec.ttl, on_lost=partial(report, "lease", 0, "lost")) as session:
        client.put(f"lease/{spec.name}", lease=session.lease_id, timeout=_SETUP_SECONDS)
        report("ready")
        sys.stdin.readline()
        put = ("put", partial(client.put, spec.name, "x" * spec.size))
        get = ("get", partial(client.get, spec.name))
        for number in range(spec.calls):
            schedule(number * spec.interval, *(get if number % 2 else put))
        sys.stdin.read()


if __name__ == "__main__":
    main()
