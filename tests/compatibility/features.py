"""Records members that use the features added in 0.2.0: users, limits, key TTLs, encryption and archives.

Starting with 0.3.0, the recorded logs also contain two writes that must never be applied: one that was fenced and one
that exceeded its budget.

When run as a script, this module runs the members and writes their data directories and archives to standard output.
`record.py` runs it against a released version, so it must only use APIs that exist in that version.
"""

from __future__ import annotations

import base64
import io
import json
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import msgspec
import zmq

from tests.compatibility.directories import (
    LEASE_SECONDS,
    SETTINGS,
    FixedCluster,
    contents_of,
    stop_all,
    write_changes,
)
from tests.integration.cluster import Cluster, Node, wait_until
from zetcd import __version__
from zetcd.client import Client
from zetcd.errors import LimitReached
from zetcd.messages.client import ClientHello, FrameType, pack_frame
from zetcd.messages.codec import encode
from zetcd.messages.kv import PutRequest
from zetcd.messages.limits import LimitListRequest, LimitListResponse

#: The names of the disk encryption key file, the archive and the archive's key file, all stored next to the data
#: directory.
DISK_KEYS, ARCHIVE, ARCHIVE_KEY = "disk.keys", "archive", "archive.key"
PASSWORDS: Final = {"root": "password of root", "app": "password of app"}
#: The number of fields in a limit for each release. Later releases append new fields.
_LIMIT_FIELDS: Final = {
    "0.2.0": 8,
    "0.3.0": 11,
    "0.4.0": 11,
    "0.5.0": 11,
    "0.6.0": 11,
    "0.7.0": 11,
    "0.8.0": 11,
    "0.9.0": 11,
    "0.10.0": 11,
    "0.11.0": 11,
    "0.12.0": 11,
    "0.13.0": 11,
    "0.14.0": 11,
}
_SET_UP: Final = """
role add app
role grant-permission app readwrite app/ --prefix
user grant-role app app
user grant-role root root
limit set user app --leases 5 --keys 50 --requests 1000 --write-rate 1000000
limit set prefix app/ --bytes 100000
auth enable
""".strip().splitlines()


def run(program: str, *arguments: str | Path) -> str:
    """Run a zetcd program and return its output."""
    command = [Path(sys.executable).with_name(program), *arguments]
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def cluster_in(directory: Path) -> Cluster:
    """Return a single-member cluster in ``directory`` that uses any disk encryption keys stored there."""
    keys = directory / DISK_KEYS
    encryption = f'encryption-key-file = "{keys}"\n' if keys.exists() else ""
    return FixedCluster(directory, 1, f"bcrypt-cost = 4\n{encryption}{SETTINGS}")


def logged_in(node: Node, user: str = "root") -> Client:
    """Return a client that connects to ``node`` and logs in as ``user``."""
    return Client(node.endpoint, timeout=30.0, user=user, password=PASSWORDS[user])


def everything_of(node: Node, release: str) -> dict[str, Any]:
    """Return a member's keys, leases, users, roles and limits in the format used by ``release``."""
    with logged_in(node) as client:
        found = contents_of(client) | {
            "users": {name: client.user_get(name).roles for name in client.user_list().users},
            "permissions": client.role_get("app").permissions,
            "limits": client.call(LimitListRequest(), LimitListResponse).limits,
        }
    with logged_in(node, "app") as client:
        found["keys of app"] = client.get_prefix(b"app/", count_only=True).count
    plain: dict[str, Any] = json.loads(json.dumps(msgspec.to_builtins(found)))
    plain["limits"] = [[limit[: _LIMIT_FIELDS[release]], *used] for limit, *used in plain["limits"]]
    return plain


def answered(endpoint: str, sent: list[bytes]) -> Iterator[object]:
    """Send the frames one at a time, and yield the header and body of the first response to each."""
    with zmq.Context() as context, context.socket(zmq.DEALER) as socket:
        socket.linger = 0
        socket.connect(endpoint)
        for frame in sent:
            socket.send(frame)
            assert socket.poll(20_000), f"no answer to {frame!r}"
            answer = socket.recv()
            yield [answer[:12].hex(), msgspec.msgpack.decode(answer[16:]) if answer[16:] else None]


def write_fenced(node: Node) -> None:
    """Fence a session's first few request ids, and then send a write that uses one of them."""
    from zetcd.messages.fence import FenceRequest  # noqa: PLC0415 - 0.2.0 lacks it

    sent = [pack_frame(FrameType.HELLO, 0, encode(ClientHello(features=("fence",))))]
    answers: Any = answered(node.endpoint, sent)
    secret = next(answers)[1][-1]
    sent.append(pack_frame(FrameType.REQ, 3, encode(FenceRequest(secret, 2)), 9_000))
    sent.append(pack_frame(FrameType.REQ, 2, encode(PutRequest(b"fenced", b"1")), 9_000))
    _, refused = answers
    assert "fenced" in str(refused), refused


def _write_above_budget(node: Node) -> None:
    limit = ["limit", "set", "user", "app", "--request-keys", "5", "--connections", "20"]
    run("zetcdctl", "--endpoints", node.endpoint, "--user", f"root:{PASSWORDS['root']}", *limit)
    with logged_in(node, "app") as client:
        for number in range(8):
            client.put(b"app/many/%d" % number, b"")
        with suppress(LimitReached):
            client.delete_prefix(b"app/many/")
        assert client.get_prefix(b"app/many/", count_only=True).count == 8


def _write(node: Node) -> None:
    has_budgets = __version__ != "0.2.0"
    if has_budgets:
        with Client(node.endpoint, timeout=30.0) as client:
            wait_until(lambda: client.status() and client.has_fence, "the version is published")
        write_fenced(node)
    with Client(node.endpoint, timeout=30.0) as client:
        for user, password in PASSWORDS.items():
            client.user_add(user, password)
    for line in _SET_UP:
        run("zetcdctl", "--endpoints", node.endpoint, *line.split())
    with logged_in(node, "app") as client:
        client.put(b"app/plain", b"1")
        client.put(b"app/brief", b"2", ttl=LEASE_SECONDS)
    with logged_in(node) as client:
        write_changes(client, 7_000)

        def has_checkpoint() -> bool:
            client.put(b"filler", b"filler " * 100)
            return any(node.data_dir.glob("member/snap/*.checkpoint"))

        wait_until(has_checkpoint, "a checkpoint")
        if has_budgets:
            _write_above_budget(node)
        write_changes(client, 8_000)


def make(directory: Path, end: Callable[[Cluster], None], *, is_encrypted: bool) -> None:
    """Run a member in ``directory``, write and archive data, record its contents, and stop it with ``end``."""
    (directory / ARCHIVE).mkdir(parents=True)
    recipients = []
    if is_encrypted:
        (directory / DISK_KEYS).write_bytes(base64.b64encode(bytes(range(32))) + b"\n")
        (directory / DISK_KEYS).chmod(0o600)
        recipients = ["--recipient", run("zetcd", "backup", "key", directory / ARCHIVE_KEY).strip()]
    with cluster_in(directory) as cluster:
        (node,) = cluster.nodes
        _write(node)
        found = everything_of(node, __version__)
        archive = ["backup", "run", node.config_path, "--to", directory / ARCHIVE, "--once"]
        run("zetcd", *archive, *recipients)
        end(cluster)
    (directory / "contents.json").write_text(json.dumps(found))


def _kept(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
    """Exclude machine-specific files and killed members' stores, which are not trusted after a reboot."""
    path = Path(entry.name)
    if path.name in ("log", "config.toml") and path.parent.name.startswith("node"):
        return None
    if path.match("*-killed/*/data/db/*.mdb"):
        return None
    entry.uid = entry.gid = entry.mtime = 0
    entry.uname = entry.gname = ""
    return entry


def packed() -> bytes:
    """Run the members and return a compressed tar archive of their directories."""
    content = io.BytesIO()
    with (
        tempfile.TemporaryDirectory() as scratch,
        tarfile.open(fileobj=content, mode="w:xz") as archive,
    ):
        for kind in ("users", "encrypted"):
            for name, end in ((f"{kind}-stopped", stop_all), (f"{kind}-killed", Cluster.kill_all)):
                make(Path(scratch) / name, end, is_encrypted=kind == "encrypted")
                archive.add(Path(scratch) / name, name, filter=_kept)
    return content.getvalue()


if __name__ == "__main__":
    sys.stdout.buffer.write(packed())
