"""Runs Debian's Patroni and PostgreSQL."""

import contextlib
import json
import os
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from tests.integration.cluster import wait_until
from tests.ports import free_ports

INITDB = max(Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=None)
LEADS = "the leader with the lock"
AS_NOBODY = ("setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups")
NEEDS_PATRONI = pytest.mark.skipif(
    not (shutil.which("patroni") and INITDB) or os.geteuid(),
    reason="needs root, and the packages patroni, python3-etcd, python3-idna and postgresql",
)


def settings(timings, home):
    api, database = (
        {"listen": f"127.0.0.1:{port}", "connect_address": f"127.0.0.1:{port}"}
        for port in free_ports(2)
    )
    return {
        "scope": "test",
        "name": "db1",
        "restapi": api,
        "watchdog": {"mode": "off"},
        "bootstrap": {"dcs": timings, "initdb": ["no-sync"]},
        "postgresql": database
        | {
            "bin_dir": str(INITDB.parent),
            "data_dir": f"{home}/data",
            "parameters": {"unix_socket_directories": home},
            "authentication": {each: {"username": each} for each in ("superuser", "replication")},
        },
    }


@contextlib.contextmanager
def running_patroni(hosts, log, timings, prefix=()):
    """Run Patroni against members that require no credentials."""
    section = f"etcd3: {json.dumps({'hosts': hosts})}\n"
    with tempfile.TemporaryDirectory() as home, patroni_in(home, section, log, timings, prefix):
        yield


@contextlib.contextmanager
def patroni_in(home, etcd_section, log, timings, prefix=()):
    """Run Patroni as an unprivileged user, because PostgreSQL refuses to run as root."""
    others = (f"{key}: {json.dumps(value)}\n" for key, value in settings(timings, home).items())
    Path(home, "patroni.yml").write_text(etcd_section + "".join(others))
    for each in (home, *Path(home).rglob("*")):
        shutil.chown(each, "nobody")
    with log.open("w") as output:
        options = {"cwd": home, "env": {"HOME": home}, "stdout": output, "stderr": output}
        command = [*prefix, *AS_NOBODY, shutil.which("patroni"), "patroni.yml"]
        with subprocess.Popen(command, **options) as patroni:
            try:
                wait_until(lambda: LEADS in log.read_text(), "PostgreSQL is primary", 120)
                yield
            finally:
                patroni.terminate()
