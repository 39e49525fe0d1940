"""Runs Python programs and Gunicorn against a test cluster."""

import contextlib
import http.client
import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

from tests.integration.cluster import PATIENCE_SECONDS

ROOT = Path(__file__).parents[3]


@contextlib.contextmanager
def running(*arguments, pass_fds=(), **variables):
    """Start and yield a Python process, and kill its process group on exit."""
    with subprocess.Popen(
        [sys.executable, *arguments],
        env=os.environ | variables,
        stdout=subprocess.PIPE,
        text=True,
        pass_fds=pass_fds,
        start_new_session=True,
    ) as process:
        try:
            yield process
        finally:
            if process.returncode is None:
                os.killpg(process.pid, signal.SIGKILL)


@contextlib.contextmanager
def gunicorn(file, **variables):
    """Serve the application in ``file`` with four preloaded workers, and yield a function that posts to it."""

    def post(path="/", body=b""):
        with contextlib.closing(
            http.client.HTTPConnection(*address, timeout=PATIENCE_SECONDS)
        ) as connection:
            connection.request("POST", path, body)
            response = connection.getresponse()
            assert response.status == 200
            return response.read()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        address = listener.getsockname()
        with running(
            *("-m", "gunicorn", "--preload", "--workers=4", "--threads=8", "--no-control-socket"),
            *(f"--bind=fd://{listener.fileno()}", f"--chdir={file.parent}", file.stem),
            pass_fds=[listener.fileno()],
            **variables,
        ):
            listener.close()
            yield post
