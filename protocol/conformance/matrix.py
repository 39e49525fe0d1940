"""Runs every dialogue against every client and prints a table of the results."""

from __future__ import annotations

import asyncio
import json
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from protocol.conformance.driver import Driver
from protocol.conformance.play import play

CLIENTS: Final = Path(__file__).parents[2] / "clients"
#: The exit code that a driver uses when its build tools are not installed.
EXIT_SKIPPED: Final = 77


async def built(command: Sequence[str]) -> str:
    """Build a driver, and return the reason why it cannot be used, or an empty string on success.

    When run with empty input, a driver builds itself and exits. This can take several minutes.
    """
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec(*command, stdin=pipe, stderr=pipe)
    _, errors = await process.communicate(b"")
    if not process.returncode:
        return ""
    lines = errors.decode(errors="replace").strip().splitlines() or ["it says nothing"]
    if process.returncode == EXIT_SKIPPED:
        return f"skipped: {lines[-1]}"
    return "cannot be built: " + "\n".join(lines[-20:])


async def results(command: Sequence[str], dialogues: Sequence[Path]) -> dict[str, str]:
    """Run dialogues against one client, and return each one's failure message, which is empty if it passed."""
    driver = await Driver.start(command)
    found = {path.stem: await play(json.loads(path.read_text()), driver) for path in dialogues}
    await driver.stop()
    return found


async def run_all(clients: dict[str, Sequence[str]], dialogues: Sequence[Path]) -> int:
    """Run ``dialogues`` against every client, print the results, and return the number of failed clients."""
    table: dict[str, dict[str, str]] = {}
    notes = []
    for name, command in clients.items():
        print(f"{name} ...", file=sys.stderr)
        reason = await built(command)
        if reason:
            notes.append(f"{name}: {reason}")
        else:
            table[name] = await results(command, dialogues)
            notes += [f"{name}: {path}: {why}" for path, why in table[name].items() if why]
    print(f"{'':28}" + "".join(f"{name:12}" for name in table))
    for path in dialogues:
        cells = ("FAILED" if found[path.stem] else "ok" for found in table.values())
        print(f"{path.stem:28}" + "".join(f"{cell:12}" for cell in cells))
    for note in notes:
        print(note)
    return sum(any(found.values()) for found in table.values()) + sum(
        "cannot be built" in note for note in notes
    )


def clients_here() -> dict[str, Sequence[str]]:
    """Return the driver command for each client in ``clients/``."""
    return {path.parent.name: (str(path),) for path in sorted(CLIENTS.glob("*/conformance"))}
