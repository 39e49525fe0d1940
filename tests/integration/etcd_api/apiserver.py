"""Runs a real kube-apiserver."""

from __future__ import annotations

import os
import time
from contextlib import closing, contextmanager, suppress
from functools import partial
from pathlib import Path

from bench.systems.apiserver import ALONE, Connection, Refusal, signing_key
from bench.systems.member import MemberProcess
from tests.integration.cluster import wait_until
from tests.manual.blocks import DOCS
from tests.ports import free_ports

APISERVER = Path(os.environ.get("APISERVER", DOCS.parent / "build/apiserver/bin/kube-apiserver"))


@contextmanager
def running_apiserver(flags):
    """Start an apiserver in the current directory, and yield a connection to it once it is ready."""
    with apiserver_in(Path(), flags) as connected, connected() as connection:
        yield connection


@contextmanager
def apiserver_in(home, flags):
    """Start an apiserver, and once it is ready, yield a function that returns a new connection."""
    (port,) = free_ports(1)
    (home / "tokens").write_text("token,test,1,system:masters\n")
    (home / "signing.key").write_bytes(signing_key())
    own = f"--secure-port={port} --cert-dir=. --token-auth-file=tokens"
    own += " --service-account-key-file=signing.key --service-account-signing-key-file=signing.key"

    def connected():
        return closing(Connection(port, home / "apiserver.crt", "token"))

    def is_ready():
        assert process.poll() is None
        with suppress(OSError, Refusal), connected() as connection:
            return connection.request("/readyz")

    command = [APISERVER, *ALONE, *own.split(), *flags.split()]
    with MemberProcess(command, home / "apiserver.log", directory=home) as process:
        wait_until(is_ready, "the apiserver is ready", 400, pause=partial(time.sleep, 0.2))
        yield connected
