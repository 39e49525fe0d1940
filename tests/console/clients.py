"""Writes keys and runs zetcdctl on the cluster that the console shows."""

from __future__ import annotations

import subprocess
import sys

from zetcd.messages.kv import PutRequest, TxnRequest, TxnResponse


def put_all(client, keys):
    for at in range(0, len(keys), 100):
        puts = tuple(PutRequest(key) for key in keys[at : at + 100])
        client.call(TxnRequest(success=puts), TxnResponse)


def zetcdctl(*arguments):
    command = [
        sys.executable,
        "-m",
        "zetcd.commands.zetcdctl.main",
        "--command-timeout=60s",
        *arguments,
    ]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


def value_of(client, key):
    found = client.get(key).kvs
    return found[0].value if found else None
