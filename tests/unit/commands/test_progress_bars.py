"""Tests the progress line of long-running commands."""

import os
import sys

from zetcd.commands.progress_bars import ProgressBars, show_progress


def test_progress_is_shown_on_a_terminal_and_skipped_without_stderr(monkeypatch):
    screen, terminal = os.openpty()
    with os.fdopen(screen, "rb", buffering=0) as shown, os.fdopen(terminal, "w") as stderr:
        monkeypatch.setattr(sys, "stderr", None)
        with ProgressBars():
            show_progress("1 MiB")
        monkeypatch.setattr(sys, "stderr", stderr)
        show_progress("2 MiB")
        assert shown.read(100) == b"\r2 MiB\x1b[K"
