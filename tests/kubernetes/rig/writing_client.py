"""The program that a `Writer` runs in the rig's network.

Its arguments are ``write|read PREFIX TLS-DIRECTORY ENDPOINT...``.

``write`` puts ten new keys per second until its standard input is closed, and prints a JSON line for each acknowledged
put. ``read`` prints each member's keys and its hash at a common revision.
"""

import itertools
import json
import select
import sys
import time

from zetcd.client import Client, ClientOptions
from zetcd.client.web import TlsOptions
from zetcd.errors import ZetcdError


def connect(tls, endpoints, seconds):
    names = {"ca_file": "ca.crt", "cert_file": "tls.crt", "key_file": "tls.key"}
    files = {option: f"{tls}/{name}" for option, name in names.items() if tls}
    options = ClientOptions(endpoints=tuple(endpoints), timeout=seconds, tls=TlsOptions(**files))
    return Client(options=options)


def write(prefix, tls, endpoints):
    with connect(tls, endpoints, 3) as client:
        for number in itertools.count():
            key = f"{prefix}{number}"
            try:
                revision = client.put(key.encode(), key.encode()).header.revision
            except ZetcdError as error:
                print(f"{key}: {error}", file=sys.stderr, flush=True)
            else:
                print(json.dumps([key, revision, time.time()]), flush=True)
            if select.select([sys.stdin], [], [], 0.1)[0]:
                return


def read(prefix, tls, endpoints):
    revision = 0
    for endpoint in endpoints:
        with connect(tls, [endpoint], 120) as client:
            found = client.get_prefix(prefix.encode())
            revision = revision or found.header.revision
            keys = {kv.key.decode(): kv.mod_revision for kv in found.kvs if kv.key == kv.value}
            print(json.dumps({"keys": keys, "hash": client.hash_kv(revision).hash}))


if __name__ == "__main__":
    command, prefix, tls, *endpoints = sys.argv[1:]
    {"write": write, "read": read}[command](prefix, tls, endpoints)
