"""Runs Debian's Patroni and PostgreSQL."""

import contextlib
import json
import shutil
import subprocess
import tempfile
from pathlib import Path

from tests.integration.cluster import wait_until
from tests.ports import free_ports

INITDB = max(Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=None)
LEADS = "the leader with the lock"


def settings(hosts, timings, home):
    api, database = (
        {"listen": f"127.0.0.1:{port}", "connect_address": f"127.0.0.1:{port}"}
        for port in free_ports(2)
    )
    return {
        "scope": "test",
        "name": "db1",
        "restapi": api,
        "watchdog": {"mode": "off"},
        "etcd3": {"hosts": hosts},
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
    """Run Patroni as an unprivileged user, because PostgreSQL refuses to run as root."""
    with tempfile.TemporaryDirectory() as home, log.open("w") as output:
        shutil.chown(home, "nobody")
        Path(home, "patroni.yml").write_text(json.dumps(settings(hosts, timings, home)))
        options = {"cwd": home, "env": {"HOME": home}, "stdout": output, "stderr": output}
        nobody = ("setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups")
        command = [*prefix, *nobody, shutil.which("patroni"), "patroni.yml"]
        with subprocess.Popen(command, **options) as patroni:
            try:
                wait_until(lambda: LEADS in log.read_text(), "PostgreSQL is primary", 120)
                yield
            finally:
                patroni.terminate()
