"""One client that uses zetcd's Python library. `tests.rig.clients` describes its input and output.

It runs with the library of the system that it talks to, so it imports nothing from the tests.
"""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import select
import sys
import threading
import time
from collections.abc import Callable
from functools import partial
from types import SimpleNamespace

from zetcd.client import Client, LeaseSession
from zetcd.errors import ZetcdError

_SETUP_SECONDS = 120


def observe(kind: str, action: Callable[[], object]) -> None:
    began, reason = time.monotonic(), ""
    try:
        action()
    except Exception as error:  # noqa: BLE001 - every failure counts
        reason = f"{type(error).__name__}: {error}"
    line = {"kind": kind, "began": began, "ended": time.monotonic(), "error": reason}
    os.write(sys.stdout.fileno(), f"{json.dumps(line)}\n".encode())


def hold(client: Client, spec: SimpleNamespace, number: int, taken: threading.Event) -> None:
    time.sleep(spec.ttl * number / (3 * spec.leases))
    while spec.replaces or not taken.is_set():
        time.sleep(1)
        with contextlib.suppress(ZetcdError), LeaseSession(client, spec.ttl) as session:
            client.put(f"lease/{spec.name}/{number}", lease=session.lease_id)
            taken.set()
            observe("lease", session.lost.wait)


def main() -> None:
    spec = SimpleNamespace(**json.loads(sys.argv[1]))
    client = Client(sys.argv[2:], timeout=spec.deadline)
    events = client.watch("quiet", timeout=_SETUP_SECONDS).events()
    threading.Thread(target=observe, args=("watch", events.__next__), daemon=True).start()
    taken = [threading.Event() for _ in range(spec.leases)]
    for each in enumerate(taken):
        threading.Thread(target=hold, args=(client, spec, *each), daemon=True).start()
    observe("ready", lambda: [each.wait() for each in taken])
    put, get = partial(client.put, spec.name, "x" * 1000), partial(client.get, spec.name)
    for call in itertools.cycle([("put", put), ("get", get)]):
        threading.Thread(target=observe, args=call).start()
        if select.select([sys.stdin], [], [], spec.interval / 2)[0]:
            return


if __name__ == "__main__":
    main()
