"""Records the responses to a user session made up of client calls, raw frames and command lines.

When run as a script, this module prints the responses from a new member. `record.py` runs it against a released
version, so it must only use APIs that exist in that version.
"""

from __future__ import annotations

import asyncio
import json
import os
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

import msgspec
import zmq

from tests.compatibility.directories import FixedCluster
from tests.integration.cluster import Node
from zetcd import __version__
from zetcd import client as zetcd
from zetcd.client import delete, get, put, value
from zetcd.errors import ZetcdError
from zetcd.messages.client import ClientHello, FrameType, pack_frame
from zetcd.messages.codec import encode
from zetcd.messages.kv import DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest
from zetcd.messages.lease import LeaseGrantRequest, LeaseTimeToLiveRequest
from zetcd.messages.watch import WatchCreateRequest

Answers = dict[str, Any]
PATIENCE_MS: Final = 20_000
#: Commands to run while the member is running. ``@`` is replaced with its configuration file.
COMMANDS: Final = """
zetcdctl put k1 v1
zetcdctl -w json put k1 v2 --prev-kv
zetcdctl put k2 v2 --lease=1f41
zetcdctl get k1
zetcdctl get k1 --print-value-only
zetcdctl -w json get k --prefix --order DESCEND --sort-by MODIFY
zetcdctl -w fields get k1
zetcdctl get k --prefix --keys-only
zetcdctl -w json get k --prefix --count-only
zetcdctl --hex get k1
zetcdctl -w json del k1
zetcdctl get absent
zetcdctl get
zetcdctl get k1 --no-such-option
zetcdctl lease timetolive 1f41 --keys
zetcdctl -w json lease timetolive 1f41
zetcdctl lease keep-alive --once 1f41
zetcdctl -w json lease list
zetcdctl lease revoke 1f41
zetcdctl lease revoke 1f41
zetcdctl -w json compaction 5
zetcdctl compaction 5
zetcdctl compaction 100000
zetcdctl get k1 --rev 1
zetcdctl -w json member list
zetcdctl member list
zetcdctl -w json endpoint status
zetcdctl -w json endpoint health
zetcdctl -w json endpoint hashkv
zetcdctl alarm list
zetcdctl -w json alarm disarm
zetcdctl nonsense
zetcd status --config @ -w json
zetcd config check @
zetcd supervise @
zetcd check @
""".strip().splitlines()
#: Commands to run while the member is stopped. ``%`` is replaced with its data directory.
COMMANDS_STOPPED: Final = """
zetcd status --config @ -w json
zetcd check @ --json
zetcd check --data-dir % --json
zetcd wal dump % --json
zetcdutl export --data-dir % %/../exported
zetcdutl -h
zetcdutl snapshot status %/../exported -w json
zetcdutl hashkv %/../exported -w json
zetcdutl defrag --data-dir %
zetcdctl --command-timeout 1s get k1
""".strip().splitlines()
#: Commands added in 0.2.0, which are run after the member has restarted. ``&`` is replaced with an archive directory.
COMMANDS_SINCE_0_2: Final = """
zetcdctl -w json put brief 1 --ttl 1000
zetcdctl -w json role add app
zetcdctl role grant-permission app readwrite app/ --prefix
zetcdctl -w json role get app
zetcdctl user add app:secret-of-app
zetcdctl user grant-role app app
zetcdctl -w json user get app
zetcdctl auth enable
zetcdctl -w json auth status
zetcdctl limit set prefix app/ --keys 1
zetcdctl put app/1 1
zetcdctl put app/2 2
zetcdctl -w json limit list
zetcd backup run @ --to & --once
zetcd backup list & --json
zetcd backup get & app/ --prefix --json
zetcd backup log & app/1 --json
zetcd backup get & app/1 --to-revision 100000
""".strip().splitlines()
#: Commands added in 0.3.0.
COMMANDS_SINCE_0_3: Final = """
zetcdctl -w json children app/
zetcdctl -w json history app/1
zetcdctl limit set user app --request-keys 5 --response-bytes 1000 --connections 2
zetcdctl member replace absent
""".strip().splitlines()


def program(endpoint: str) -> Iterator[object]:
    """Use the Python client as an application would, and yield the result of each call."""
    with zetcd.Client([endpoint], timeout=10.0) as client:
        yield client.put(b"a", b"1")
        yield client.put(b"a", b"2", prev_kv=True)
        yield client.get(b"a")
        yield client.get_prefix(b"a", revision=2, keys_only=True)
        yield client.range(b"a", b"b", limit=1)
        yield (
            client.txn()
            .when(value(b"a") == b"2")
            .then(put(b"b", b"3"), get(b"a"))
            .otherwise(delete(b"a"))
            .commit()
        )
        yield client.lease_grant(1000, lease_id=8000)
        yield client.put(b"c", b"", lease=8000)
        yield client.keep_alive_once(8000)
        yield client.leases()
        yield client.delete_prefix(b"b", prev_kv=True)
        with client.watch_prefix(b"", start_revision=2, prev_kv=True) as watch:
            events = watch.events()
            yield [next(events) for _ in range(5)]
        with zetcd.LeaseSession(client, ttl=60) as session, zetcd.Lock(session, b"lock") as lock:
            yield lock.is_held
        for wrong in (
            lambda: client.lease_revoke(1),
            lambda: client.get(b"a", revision=999),
            lambda: client.put(b""),
        ):
            try:
                wrong()
            except ZetcdError as error:
                yield [type(error).__name__, error.text]
        yield client.member_list()
        yield client.hash_kv()
        yield client.status()
        yield client.alarm_list()
    yield asyncio.run(_asynchronous(endpoint))


async def _asynchronous(endpoint: str) -> list[object]:
    async with zetcd.AsyncClient(endpoint) as client:
        puts = await asyncio.gather(*(client.put(b"async", b"") for _ in range(3)))
        watch = await client.watch(b"async", start_revision=puts[0].header.revision)
        return [await client.get(b"async"), await watch.next(10.0)]


def frames() -> list[bytes]:
    """Return raw native protocol frames like those that a client in any language would send."""
    requests = [
        PutRequest(b"f", b"1", prev_kv=True),
        RangeRequest(b"f", limit=5),
        TxnRequest((value(b"f") == b"1",), (put(b"f", b"2"),), (get(b"f"),)),
        DeleteRangeRequest(b"f", prev_kv=True),
        LeaseGrantRequest(500, 9000),
        LeaseTimeToLiveRequest(9000, keys=True),
        LeaseTimeToLiveRequest(9001),
        PutRequest(b"f", b"", lease=9001),
    ]
    return [
        pack_frame(FrameType.HELLO, 0, encode(ClientHello())),
        *(
            pack_frame(FrameType.REQ, number, encode(each), 9_000)
            for number, each in enumerate(requests, 1)
        ),
        pack_frame(FrameType.WATCH, 20, encode(WatchCreateRequest(20, b"f", start_revision=1))),
        pack_frame(FrameType.PING, 0),
    ]


def answered(endpoint: str, sent: list[bytes]) -> Iterator[object]:
    """Send the frames one at a time, and yield the header and body of the first response to each."""
    with zmq.Context() as context, context.socket(zmq.DEALER) as socket:
        socket.linger = 0
        socket.connect(endpoint)
        for frame in sent:
            socket.send(frame)
            assert socket.poll(PATIENCE_MS), f"no answer to {frame!r}"
            answer = socket.recv()
            yield [answer[:12].hex(), msgspec.msgpack.decode(answer[16:]) if answer[16:] else None]


def run(line: str, node: Node) -> list[object]:
    """Run a command and return its exit code and output, parsed as JSON or else split into lines."""
    places = {"@": node.config_path, "%": node.data_dir, "&": node.directory / "archive"}
    program, *arguments = line.translate({ord(k): str(v) for k, v in places.items()}).split()
    command = [str(Path(sys.executable).with_name(program)), *arguments]
    environment = {**os.environ, "ETCDCTL_ENDPOINTS": node.endpoint, "COLUMNS": "200"}
    done = subprocess.run(
        command,
        env=environment,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        check=False,
        text=True,
        timeout=60,
    )
    if line in COMMANDS_SINCE_0_2 + COMMANDS_SINCE_0_3 and done.stdout.startswith(("{\n", "[\n")):
        return [done.returncode, [json.loads(done.stdout)]]
    lines: list[object] = [
        json.loads(each) if each.startswith(("{", "[")) and each.endswith(("}", "]")) else each
        for each in done.stdout.splitlines()
    ]
    return [done.returncode, lines]


def session(directory: Path, *connections: list[bytes]) -> Answers:
    """Run the session against a new member in ``directory``, and return all responses in JSON-compatible form.

    Each item in `connections` is a list of frames to send over one connection.
    """
    with FixedCluster(directory, 1) as cluster:
        (node,) = cluster.nodes
        found: Answers = {
            f"program {number}": each for number, each in enumerate(program(node.endpoint))
        }
        for sent in connections:
            told = zip(sent, answered(node.endpoint, sent), strict=True)
            found = {f"frame {frame.hex()}": each for frame, each in told} | found
        found |= {f"{number} {line}": run(line, node) for number, line in enumerate(COMMANDS)}
        node.stop()
        found |= {f"stopped {line}": run(line, node) for line in COMMANDS_STOPPED}
        if __version__ != "0.1.0":
            (node.directory / "archive").mkdir()
            node.start_serving()
            found |= {f"later {line}": run(line, node) for line in COMMANDS_SINCE_0_2}
        if __version__ not in ("0.1.0", "0.2.0"):
            found |= {f"later {line}": run(line, node) for line in COMMANDS_SINCE_0_3}
    return json.loads(json.dumps(msgspec.to_builtins(found)))  # type: ignore[no-any-return]


def common(first: Any, second: Any) -> Any:
    """Merge the results of two runs, keeping identical values and recording only the type of those that differ."""
    if isinstance(first, dict) and isinstance(second, dict):
        return {key: common(first[key], second[key]) for key in first if key in second}
    if isinstance(first, list) and isinstance(second, list):
        return [common(*each) for each in zip(first, second, strict=False)]
    return first if first == second else {"any": type(first).__name__}


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as scratch:
        runs = [session(Path(scratch) / name, frames()) for name in ("first", "another")]
    for name, answer in common(*runs).items():
        print(json.dumps({"name": name, "answer": answer}))
