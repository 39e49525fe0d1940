"""Runs every command in the tutorial and data model pages, and checks the output against the page."""

from __future__ import annotations

import contextlib
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import psutil
import pytest

from tests.integration.cluster import PATIENCE_SECONDS, wait_until
from tests.manual.blocks import DOCS
from tests.ports import free_base_port

pytestmark = [pytest.mark.integration, pytest.mark.timeout(600)]

BLOCK = re.compile(r"^```(sh|console)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
COMMAND = re.compile(r"^\$ (.*)\n((?:(?!\$ ).*\n)*)", re.MULTILINE)
INTERRUPT = "^C\n"


class Terminal:
    """Runs each command in a new shell that inherits the variables set by earlier commands."""

    def __init__(self, directory):
        self.directory, self.shells = directory, []
        self.base_port = free_base_port(23)
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        self.environment = {**os.environ, "PATH": path}
        (directory / "variables").touch()

    def start(self, command):
        """Start a command, and return its shell process and output file."""
        command = re.sub(r"(?<=127\.0\.0\.1:)\d+", self._port, command)
        command = command.replace("zetcd local ", f"zetcd local --base-port {self.base_port} ")
        script = f"set -a; . ./variables\n{command}\ncode=$?; export -p >variables; exit $code"
        output = self.directory / f"output-{len(self.shells)}"
        with output.open("w") as file:
            shell = subprocess.Popen(
                ["bash", "-c", script],
                cwd=self.directory,
                env=self.environment,
                stdin=subprocess.DEVNULL,
                stdout=file,
                stderr=file,
                start_new_session=True,
            )
        self.shells.append(shell)
        return shell, output

    def _port(self, found):
        return str(int(found[0]) - 2380 + self.base_port)

    def type(self, command, shown):
        pattern = ".*".join(map(re.escape, shown.removesuffix(INTERRUPT).split("…")))
        shell, output = self.start(command)

        def is_as_shown():
            return re.fullmatch(pattern, output.read_text(), re.DOTALL) is not None

        if shown.endswith(INTERRUPT):
            wait_until(is_as_shown, f"{command} prints {shown!r}")
            os.killpg(shell.pid, signal.SIGKILL)
            return
        code = shell.wait(2 * PATIENCE_SECONDS)
        assert is_as_shown(), f"{command}: {output.read_text()}"
        assert (code != 0) == shown.startswith("Error: "), f"{command}: {output.read_text()}"

    def close(self):
        groups = {each.pid for each in self.shells}
        started = []
        for process in psutil.process_iter():
            with contextlib.suppress(psutil.NoSuchProcess, ProcessLookupError):
                if os.getsid(process.pid) in groups:
                    started += [process, *process.children(recursive=True)]
        for process in started:
            with contextlib.suppress(psutil.NoSuchProcess):
                process.kill()
        for shell in self.shells:
            shell.wait()

    def follow(self, page):
        """Run the blocks in ``page`` and return the number of commands. ``sh`` blocks run in the background."""
        for language, block in BLOCK.findall(page):
            if language == "sh":
                self.start(block)
            for command, shown in COMMAND.findall(block):
                self.type(command, shown)
        return len(self.shells)


@pytest.fixture
def terminal(tmp_path):
    with contextlib.closing(Terminal(tmp_path)) as opened:
        yield opened


def test_the_tutorial_is_right(terminal):
    assert terminal.follow((DOCS / "tutorial.md").read_text()) > 30


def test_the_data_model_is_right(terminal):
    terminal.start("zetcd local --dir zetcd-local")
    terminal.type("export ETCDCTL_ENDPOINTS=127.0.0.1:2382; zetcdctl status --wait 60s || :", "…")
    assert terminal.follow((DOCS / "coding/data-model.md").read_text()) > 15
