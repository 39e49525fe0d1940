"""Runs a member that has no archive, unless that would replace a lost cluster with an empty one.

    founded.py POD PLAN COMMAND...

A ConfigMap, which is mounted in DIRECTORY, records that the cluster has served. A member without data then waits until
another member serves. The script has no dependencies beyond those in every zetcd image.

PLAN is a JSON object. `members` maps each pod to its metrics address, and `configMap` is the ConfigMap's name.
"""

import json
import os
import signal
import ssl
import sys
import time
import urllib.request
from contextlib import suppress
from http.client import HTTPException
from pathlib import Path

from zetcd.common.presence import exists

PAUSE_SECONDS = 3
DATA = Path("/var/lib/zetcd/data")
DIRECTORY = Path("/etc/zetcd/founded")
RECORD = DIRECTORY / "served"


def fetch(request, context=None):
    """Send a request, never through a proxy. An error status raises OSError."""
    handlers = urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context)
    urllib.request.build_opener(*handlers).open(request, timeout=5).close()


def serves(address):
    with suppress(OSError, HTTPException):
        fetch(f"http://{address}/readyz")
        return True
    return False


def await_cluster(others, namespace, name):
    is_told = False
    while exists(RECORD) and not any(map(serves, others)):
        if not is_told:
            print(
                "Waiting: this volume is empty, no member is serving, and the cluster has served before. "
                'If most or all volumes are lost, see "Lost quorum" in `zetcd manual kubernetes`. '
                "To start an empty cluster after losing all of them: "
                f"""kubectl -n {namespace} patch configmap {name} -p '{{"data":null}}'""",
                flush=True,
            )
        is_told = True
        time.sleep(PAUSE_SECONDS)


def write_record(namespace, name):
    host, port = os.environ["KUBERNETES_SERVICE_HOST"], os.environ["KUBERNETES_SERVICE_PORT"]
    host = f"[{host}]" if ":" in host else host
    context = ssl.create_default_context(cafile=DIRECTORY / "ca.crt")
    # Many clusters have a CA without the extensions that Python 3.13 demands by default.
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    request = urllib.request.Request(
        f"https://{host}:{port}/api/v1/namespaces/{namespace}/configmaps/{name}",
        json.dumps({"data": {RECORD.name: "true"}}).encode(),
        {
            "Authorization": f"Bearer {(DIRECTORY / 'token').read_text()}",
            "Content-Type": "application/merge-patch+json",
        },
        method="PATCH",
    )
    fetch(request, context)


def record_service(address, namespace, name):
    """Write the record as soon as this member serves, and give up only if the member has ended."""
    member, failures, retry_at = os.getppid(), 0, 0.0
    while os.getppid() == member and not exists(RECORD):
        if time.monotonic() >= retry_at and serves(address):
            try:
                write_record(namespace, name)
            except (OSError, HTTPException) as error:
                failures += 1
                retry_at = time.monotonic() + min(2**failures, 600)
                entry = {
                    "level": "warning",
                    "event": "losing all volumes would start an empty cluster",
                    "error": f"cannot patch the ConfigMap {name}: {error}",
                }
                print(json.dumps(entry), file=sys.stderr, flush=True)
            else:
                return
        time.sleep(0.5)


if __name__ == "__main__":
    # PID 1 in a container only receives signals for which it has installed a handler.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    pod, plan, command = sys.argv[1], json.loads(sys.argv[2]), sys.argv[3:]
    own = plan["members"].pop(pod)
    config_map = os.environ["POD_NAMESPACE"], plan["configMap"]
    if not (exists(DATA) and any(DATA.iterdir())):
        await_cluster(plan["members"].values(), *config_map)
    if exists(RECORD) or os.fork():
        os.execvp(command[0], command)
    record_service(f"127.0.0.1:{own.rpartition(':')[2]}", *config_map)
