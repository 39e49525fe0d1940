"""Runs the dialogues against one client or all of them: `python -m protocol.conformance [DRIVER COMMAND…]`.

With ``--cluster``, the clients run against a real cluster instead, while its members are killed and paused. With
``--lock``, they compete for a single lock on such a cluster.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import sys
from collections.abc import Sequence
from typing import Final

from bench.systems.network import in_own_process, network_missing
from protocol.conformance.driver import Driver
from protocol.conformance.exclusion import contend
from protocol.conformance.failover import try_all
from protocol.conformance.matrix import clients_here, run_all
from protocol.conformance.play import DIALOGUES, play
from protocol.conformance.stories import tell_all
from protocol.conformance.under_load import load_all

PYTHON: Final = (sys.executable, "-m", "protocol.conformance.python_driver")


async def run(command: list[str], match: str) -> int:
    """Run every dialogue whose name contains ``match``, and return the number of failed dialogues or clients."""
    chosen = [path for path in DIALOGUES if match in path.stem]
    if not chosen:
        print(f"no dialogue has {match!r} in its name", file=sys.stderr)
        return 1
    if not command:
        return await run_all({"python": PYTHON, **clients_here()}, chosen)
    try:
        driver = await Driver.start(command)
    except OSError as error:
        print(f"the driver cannot be started: {command[0]}: {error.strerror}", file=sys.stderr)
        return 1
    failed = 0
    for path in chosen:
        dialogue = json.loads(path.read_text())
        reason = await play(dialogue, driver)
        failed += bool(reason)
        print(f"{'FAILED' if reason else 'ok':8}{path.stem:28}{reason or dialogue['shows']}")
    await driver.stop()
    return failed


def main() -> int:
    """Run the conformance tests and return the exit code, which is 1 if any test failed."""
    parser = argparse.ArgumentParser(prog="python -m protocol.conformance", description=__doc__)
    parser.add_argument(
        "--cluster", action="store_true", help="kill and pause members of a real cluster"
    )
    parser.add_argument(
        "--lock", type=float, metavar="SECONDS", help="share one lock for this long"
    )
    parser.add_argument("--seed", type=int, default=1, help="chooses the faults of --lock")
    parser.add_argument("--match", default="", help="only dialogues with this text in their names")
    parser.add_argument(
        "driver", nargs="*", help="command of a driver; every client here if left out"
    )
    arguments = parser.parse_args()
    clients: dict[str, Sequence[str]] = {"python": PYTHON, **clients_here()}
    given: dict[str, Sequence[str]] = {"driver": arguments.driver} if arguments.driver else {}
    if arguments.lock is not None:
        # Testing mutual exclusion requires at least two clients, so add the Python client.
        contenders = {"python": PYTHON, **given} if given else clients
        failed = asyncio.run(contend(contenders, arguments.lock, arguments.seed))
    elif arguments.cluster:
        failed = asyncio.run(try_all(given or clients)) + asyncio.run(tell_all(given or clients))
        if reason := network_missing():
            print(f"failover under load: skipped: {reason}")
        else:
            failed += in_own_process(load_all, given or clients)
    else:
        failed = asyncio.run(run(arguments.driver, arguments.match))
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
