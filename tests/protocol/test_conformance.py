"""Tests that the Python client passes every conformance dialogue and that faulty clients are detected."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from pathlib import Path
from typing import Final

import pytest

from protocol.conformance.__main__ import PYTHON
from protocol.conformance.driver import Driver
from protocol.conformance.matrix import run_all
from protocol.conformance.play import DIALOGUES, play

#: A fake client driver that reports made-up results.
_LIAR: Final = """
import json, sys
for line in sys.stdin:
    print(json.dumps({"id": json.loads(line)["id"], "ok": {"revision": "1"}}), flush=True)
"""


@pytest.fixture(scope="module")
def runner() -> Iterator[asyncio.Runner]:
    with asyncio.Runner() as runner:
        yield runner


@pytest.fixture(scope="module")
def driver(runner: asyncio.Runner) -> Iterator[Driver]:
    driver = runner.run(Driver.start(PYTHON))
    yield driver
    runner.run(driver.stop())


@pytest.mark.parametrize("path", DIALOGUES, ids=lambda path: path.stem)
def test_the_python_client_does_what_the_dialogue_says(
    path: Path, driver: Driver, runner: asyncio.Runner
) -> None:
    assert runner.run(play(json.loads(path.read_text()), driver)) == ""


@pytest.mark.parametrize(
    ("program", "reason"),
    [
        pytest.param(_LIAR, "the client says", id="lies"),
        pytest.param("print('ready')", "what is no answer: b'ready", id="is no driver"),
        pytest.param("", "the driver has ended", id="ends"),
    ],
)
def test_a_client_that_does_not_is_found(program: str, reason: str, runner: asyncio.Runner) -> None:
    async def told() -> str:
        liar = await Driver.start([PYTHON[0], "-c", program])
        steps = [{"client": "get", "key": "a"}, {"answer": "get", "ok": {"revision": "7"}}]
        found = await play({"steps": steps}, liar)
        await liar.stop()
        return found

    assert reason in runner.run(told())


def test_a_crash_does_not_pass_for_an_expected_error(runner: asyncio.Runner) -> None:
    program = """input(); print('{"id": 1, "ok": {}}', flush=True); input()"""

    async def told() -> str:
        driver = await Driver.start([PYTHON[0], "-c", program])
        steps = [{"client": "get", "key": "a"}, {"answer": "get", "error": {"outcome": "none"}}]
        found = await play({"steps": steps}, driver)
        await driver.stop()
        return found

    assert "get: the client says" in runner.run(told())


def test_the_table_says_who_passes_who_fails_and_who_is_skipped(
    runner: asyncio.Runner, capsys: pytest.CaptureFixture[str]
) -> None:
    absent = "import sys; print('no compiler', file=sys.stderr); sys.exit(77)"
    broken = "raise SystemExit('does not compile')"
    clients = {
        "python": PYTHON,
        "liar": (PYTHON[0], "-c", _LIAR),
        "absent": (PYTHON[0], "-c", absent),
        "broken": (PYTHON[0], "-c", broken),
    }
    dialogues = [path for path in DIALOGUES if path.stem == "hello-unanswered"]
    assert runner.run(run_all(clients, dialogues)) == 2
    head, row, *notes = capsys.readouterr().out.splitlines()
    assert head.split() == ["python", "liar"]
    assert row.split() == ["hello-unanswered", "ok", "FAILED"]
    assert "absent: skipped: no compiler" in notes
    assert "broken: cannot be built: does not compile" in notes
