"""Tests for detecting whether a process is running, sleeping, stopped or gone."""

import os
import signal
import subprocess
import sys

from tests.waiting import wait_until
from zetcd.runtime.processes.activity import activity_of


def test_a_process_is_seen_to_sleep_compute_stop_and_vanish():
    program = "input()\nwhile True: pass"
    with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE) as process:
        try:
            wait_until(lambda: activity_of(process.pid).state == b"S", "it sleeps")
            asleep = activity_of(process.pid)
            assert not asleep.was_active_since(asleep)
            process.stdin.write(b"\n")
            process.stdin.flush()
            wait_until(lambda: activity_of(process.pid).was_active_since(asleep), "it has worked")
            wait_until(lambda: activity_of(process.pid).is_runnable, "it runs")
            os.kill(process.pid, signal.SIGSTOP)
            wait_until(lambda: activity_of(process.pid).is_stopped, "it is stopped")
        finally:
            process.kill()
    assert activity_of(process.pid) is None
