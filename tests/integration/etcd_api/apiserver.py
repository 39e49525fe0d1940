"""Runs a real kube-apiserver in the current directory."""

from __future__ import annotations

import os
import subprocess
from contextlib import closing, contextmanager, suppress
from pathlib import Path

from bench.systems.apiserver import ALONE, Connection, Refusal, signing_key
from tests.integration.cluster import wait_until
from tests.manual.blocks import DOCS
from tests.ports import free_ports

APISERVER = Path(os.environ.get("APISERVER", DOCS.parent / "build/apiserver/bin/kube-apiserver"))


@contextmanager
def running_apiserver(flags):
    """Start an apiserver, and yield a connection to it once it is ready."""
    (port,) = free_ports(1)
    Path("tokens").write_text("token,test,1,system:masters\n")
    Path("signing.key").write_bytes(signing_key())
    own = f"--secure-port={port} --cert-dir=. --token-auth-file=tokens"
    own += " --service-account-key-file=signing.key --service-account-signing-key-file=signing.key"

    def connected():
        return closing(Connection(port, Path("apiserver.crt"), "token"))

    def is_ready():
        assert process.poll() is None
        with suppress(OSError, Refusal), connected() as connection:
            return connection.request("/readyz")

    command = [APISERVER, *ALONE, *own.split(), *flags.split()]
    with Path("apiserver.log").open("w") as log, subprocess.Popen(command, stderr=log) as process:
        try:
            wait_until(is_ready, "the apiserver is ready", 400)
            with connected() as connection:
                yield connection
        finally:
            process.kill()
