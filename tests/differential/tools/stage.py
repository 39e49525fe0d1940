"""Runs a line with one of the tools against an etcd whose state is always the same, and records the outcome.

Both tools use a real etcd, so that only the tools can differ. After a write, a new etcd replaces it, which also resets
the revisions, the users and the members.
"""

from __future__ import annotations

import base64
import http.client
import json
import re
import shutil
import signal
import subprocess
import sys
from contextlib import ExitStack, closing
from pathlib import Path
from typing import NamedTuple

from bench.systems.member import MemberProcess, founder_flags
from tests.certificates import Authority
from tests.differential.tools.lines import HOST, PEER_URL, PORT, SOCKET, TLS_URL, URL, Line
from tests.environment import build_variables
from tests.waiting import wait_until

_SECONDS_MAX = 30
_ALL_KEYS = {"key": "AA==", "range_end": "AA==", "serializable": True}
_CONTENTS = (
    ("lease/grant", {"ID": 0x1F, "TTL": 90_000}),
    *(
        ("kv/put", {"key": base64.b64encode(key).decode(), "value": value, "lease": lease})
        for key, value, lease in ((b"a", "MQ==", 0), (b"a/x", "Mw==", 0), (b"a/y", "Mg==", 0), (b"b", "NA==", 0x1F))
    ),
    ("auth/role/add", {"name": "r"}),
    ("auth/role/grant", {"name": "r", "perm": {"key": "YQ=="}}),
    ("auth/role/grant", {"name": "r", "perm": {"key": "Yg==", "range_end": "Yw==", "permType": "READWRITE"}}),
    ("auth/user/add", {"name": "al", "password": "pw"}),
    ("auth/user/grant", {"user": "al", "role": "r"}),
)  # fmt: skip
#: What changes from run to run: new ids in hexadecimal or decimal, durations, and the seconds that the lease has left.
_CHANCE = re.compile(r"\b(?:[0-9a-f]{13,16}|\d{17,20}|[\d.]+[µm]?s|89\d{3}|90000)\b")


class Outcome(NamedTuple):
    """What a line did. Its stderr only explains a difference."""

    succeeded: bool
    stdout: str
    #: The parts of the server's state that the line has changed.
    state: str
    files: list[str]
    stderr: str

    def differs_in(self, other: Outcome) -> list[str]:
        return [name for name in self._fields[:-1] if getattr(self, name) != getattr(other, name)]


def _call(path: str, request: object) -> dict:
    """Return etcd's answer without its header, or an empty dictionary if etcd does not listen."""
    with closing(http.client.HTTPConnection(HOST, PORT, timeout=_SECONDS_MAX)) as connection:
        try:
            connection.request("POST", f"/v3/{path}", json.dumps(request))
        except ConnectionRefusedError:
            return {}
        return {**json.load(connection.getresponse()), "header": None}


def _state() -> dict[str, str]:
    members = _call("cluster/member/list", {})["members"]
    pairs = _call("kv/range", _ALL_KEYS).get("kvs", ())
    found: dict[str, object] = {
        "members": sorted((each["peerURLs"], "isLearner" in each) for each in members),
        "keys": [(base64.b64decode(each.pop("key")), *each.values()) for each in pairs],
    }
    if len(members) == 1:  # Otherwise, the quorum may be lost.
        found |= {
            "compacted": [
                at for at in (1, 2) if "code" in _call("kv/range", _ALL_KEYS | {"revision": at})
            ],
            "leases": len(_call("lease/leases", {}).get("leases", ())),
            "users": _call("auth/user/list", {}).get("users"),
            "roles": _call("auth/role/list", {}).get("roles"),
            "permissions": _call("auth/role/get", {"role": "r"}).get("perm"),
        }
    return {name: str(each) for name, each in found.items()}


def _masked(line: Line, stdout: str) -> str:
    """Hide what changes from run to run, and the widths of a table's columns, which depend on it."""
    # etcd updates its sizes and its storage version in the background.
    text = re.sub(r"\d+" if line.command == "endpoint status" else _CHANCE, "#", stdout)
    text = re.sub(r"(?m)^[+|│┌├└].*", lambda row: re.sub(r"([- ─])\1+", r"\1", row[0]), text)
    if line.command == "endpoint health":  # etcdctl prints the answers as they arrive.
        text = "\n".join(sorted(re.split(r"\n|\[\{|\},\{|\}\]", text)))
    if line.command == "member add":
        # etcd orders the members by id, and the new id depends on the time.
        text = _with_sorted(text, r'(?<=ETCD_INITIAL_CLUSTER=")[^"]*', ",")
        text = _with_sorted(text, r'(?<="members":\[\{).*(?=\}\])', "},{")
    return text


def _with_sorted(text: str, pattern: str, separator: str) -> str:
    """Sort the items of the list that ``pattern`` finds."""
    return re.sub(pattern, lambda found: separator.join(sorted(found[0].split(separator))), text)


def _progress() -> list[str]:
    status = _call("maintenance/status", {})
    return [status["raftIndex"], status["dbSize"]]


class Stage(ExitStack):
    """The server, the files and the programs of a run."""

    def __init__(self, directory: Path, programs: dict[str, Path]) -> None:
        super().__init__()
        self._directory, self._programs = directory, programs
        self._issued = Authority(directory).issue("server", addresses=(HOST,))
        for name in ("etcdctl", "etcdutl"):
            (directory / name).symlink_to(Path(sys.executable).with_name(f"z{name}"))
        self._start()
        saved = directory / "saved.db"
        subprocess.run(
            [programs["etcdctl"], "snapshot", "save", saved], check=True, capture_output=True
        )
        self._snapshot = saved.read_bytes()

    def _start(self) -> None:
        self.close()
        shutil.rmtree(self._directory / "data", ignore_errors=True)
        command = [
            *(self._programs["etcd"], "--data-dir=data", "--unsafe-no-fsync", "--bcrypt-cost=4"),
            *founder_flags(
                "m0", {"m0": PEER_URL}, URL, listen_url=f"{URL},{TLS_URL},unix://{SOCKET}"
            ),
            *("--cert-file", self._issued.certificate, "--key-file", self._issued.key),
            *("--heartbeat-interval=2", "--election-timeout=10", "--backend-batch-limit=1"),
        ]
        log = self._directory / "log"
        self.enter_context(MemberProcess(command, log, environment={}, directory=self._directory))
        wait_until(lambda: _call("kv/range", _ALL_KEYS), "etcd serves")
        for path, request in _CONTENTS:
            answer = _call(path, request)
            assert "code" not in answer, answer
        self._unchanged = _state()
        self._at_start = _progress()

    def run(self, line: Line, *, is_ours: bool) -> Outcome:
        """Run a line in an empty directory."""
        here = self._directory / "here"
        shutil.rmtree(here, ignore_errors=True)
        here.mkdir()
        # etcdutl writes to the files that it reads.
        (self._directory / "saved.db").write_bytes(self._snapshot)
        (self._directory / "damaged.db").write_bytes(self._snapshot[:-32] + bytes(32))
        done = subprocess.run(
            [
                *("timeout", "--foreground", str(_SECONDS_MAX)),
                self._directory / line.tool if is_ours else self._programs[line.tool],
                *line.words,
            ],
            input=line.input.encode(),
            env={"PATH": "/usr/bin:/bin", **build_variables(), **line.variables},
            cwd=here,
            capture_output=True,
            check=False,
        )
        state = ""
        if _progress() != self._at_start:
            changes = [
                f"{name} {text}"
                for name, text in _state().items()
                if text != self._unchanged.get(name)
            ]
            state = "; ".join(changes)
            self._start()
        stdout, stderr = (each.decode(errors="replace") for each in (done.stdout, done.stderr))
        files = sorted(each.name for each in here.iterdir() if not each.is_symlink())
        # The program of a watch kills the tool.
        succeeded = done.returncode in (0, -signal.SIGKILL, 128 + signal.SIGKILL)
        return Outcome(succeeded, _masked(line, stdout), state, files, stderr)
