"""Implements the calls and watches of `auth_ways` with etcdctl 3.7 commands."""

from __future__ import annotations

import base64
import json
import os
import subprocess
import threading
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Any

from google.protobuf.json_format import ParseDict

from tests.integration.cluster import PATIENCE_SECONDS
from tests.integration.etcd_api.auth_cases import Status
from tests.integration.etcd_api.auth_ways import (
    Inexpressible,
    Refused,
    Watches,
    Way,
    Who,
    empty_answer,
)
from tests.integration.etcd_api.go_programs import program
from zetcd import errors
from zetcd.gateway.etcd.proto import auth_pb2
from zetcd.gateway.etcd.proto import rpc_pb2 as pb

NO_TOKEN = "no flag for a token"

#: Command line templates, in which ``r`` is the request. For the methods in `_WITH_KEYS`, the request's keys and flags
#: are appended.
_COMMANDS = {
    "KV.Range": "get",
    "KV.Put": "put",
    "KV.DeleteRange": "del",
    "KV.Txn": "txn",
    "KV.Compact": "compaction {r.revision}",
    "Lease.LeaseGrant": "lease grant {r.TTL}",
    "Lease.LeaseRevoke": "lease revoke {r.ID:x}",
    "Lease.LeaseTimeToLive": "lease timetolive {r.ID:x} --keys={r.keys}",
    "Lease.LeaseKeepAlive": "lease keep-alive --once {r.ID:x}",
    "Lease.LeaseLeases": "lease list",
    "Cluster.MemberAdd": "member add new --learner={r.isLearner} --peer-urls={r.peerURLs[0]}",
    "Cluster.MemberRemove": "member remove {r.ID:x}",
    "Cluster.MemberPromote": "member promote {r.ID:x}",
    "Cluster.MemberUpdate": "member update {r.ID:x} --peer-urls={r.peerURLs[0]}",
    "Maintenance.Status": "endpoint status",
    "Maintenance.HashKV": "endpoint hashkv",
    "Maintenance.Defragment": "defrag",
    "Maintenance.Snapshot": "snapshot save snapshot.db",
    "Maintenance.MoveLeader": "move-leader {r.targetID:x}",
    "Maintenance.Downgrade": "downgrade cancel",
    "Auth.Authenticate": "member list --user={r.name} --password={r.password}",
    "Auth.AuthStatus": "auth status",
    "Auth.AuthEnable": "auth enable",
    "Auth.AuthDisable": "auth disable",
    "Auth.UserAdd": "user add {r.name} --new-user-password={r.password}",
    "Auth.UserGet": "user get {r.name}",
    "Auth.UserList": "user list",
    "Auth.UserDelete": "user delete {r.name}",
    "Auth.UserChangePassword": "user passwd {r.name} --interactive=false",
    "Auth.UserGrantRole": "user grant-role {r.user} {r.role}",
    "Auth.UserRevokeRole": "user revoke-role {r.name} {r.role}",
    "Auth.RoleAdd": "role add {r.name}",
    "Auth.RoleGet": "role get {r.role}",
    "Auth.RoleList": "role list",
    "Auth.RoleDelete": "role delete {r.role}",
    "Auth.RoleGrantPermission": "role grant-permission {r.name}",
    "Auth.RoleRevokePermission": "role revoke-permission {r.role}",
}
_WITH_KEYS = ("KV.Range", "KV.Put", "KV.DeleteRange", "Auth.RoleRevokePermission")
#: These commands keep running after they print their first response.
_LASTING = {
    "Lock.Lock": "lock {}",
    "Election.Campaign": "elect {} value",
    "Election.Observe": "elect --listen {}",
}
_OPERATIONS = {"request_range": "get", "request_put": "put", "request_delete_range": "del"}
#: Maps error messages to status codes, because etcdctl does not always print the code.
_CODES = {
    kind.text: kind.code.name
    for kind in vars(errors).values()
    if isinstance(kind, type) and issubclass(kind, errors.ZetcdError) and "text" in vars(kind)
}


class Etcdctl(Way):
    """Calls a member by running a new etcdctl process for each call."""

    def call(self, who: Who, method: str, request: Any) -> Any:
        if method in _LASTING:
            return self._first_answer(who, _LASTING[method].format(request.name.decode()).split())
        words, typed = _command(method, request), _input(method, request)
        if "\0" in "".join(words):
            raise Inexpressible("no zero byte in a command line")
        with self.running(who, words) as process:
            said = process.communicate(typed)[0]
        if process.returncode:
            raise Refused(_status(said), said)
        if method == "Maintenance.Snapshot":
            return (self.directory / "snapshot.db").read_bytes()
        answers = [json.loads(line) for line in said.splitlines() if line.startswith("{")]
        return ParseDict(
            answers[-1] if answers else {}, empty_answer(method), ignore_unknown_fields=True
        )

    def _first_answer(self, who: Who, words: list[str]) -> str:
        said = ""
        with self.running(who, words) as process:
            for line in process.stdout or ():
                if '"kvs"' in line:
                    return line
                said += line
        raise Refused(_status(said), said)

    @contextmanager
    def watches(self, who: Who) -> Iterator[Watches]:
        def add(key: bytes, end: bytes, revision: int) -> None:
            keys = [json.dumps(each.decode()) for each in ((key, end) if end else (key,))]
            print(f"watch --rev={revision}", *keys, file=process.stdin, flush=True)

        with self.running(who, ["watch", "--interactive"]) as process:
            yield Watches(add, _news(process.stdout or ()).__next__)

    @contextmanager
    def running(self, who: Who, words: list[str]) -> Iterator[subprocess.Popen[str]]:
        with subprocess.Popen(
            [program("etcdctl"), *self._flags(who), *words],
            cwd=self.directory,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        ) as process:
            # Kill the process after a timeout, so that a test fails instead of waiting forever for output.
            deadline = threading.Timer(PATIENCE_SECONDS, process.kill)
            deadline.start()
            try:
                yield process
            finally:
                deadline.cancel()
                process.kill()

    def _flags(self, who: Who) -> Iterator[str]:
        yield from ("--command-timeout=60s", "--dial-timeout=60s", "--write-out=json")
        if who.name:
            yield f"--user={who.name}:{who.password}"
        elif who.token:
            raise Inexpressible(NO_TOKEN)
        if who.certificate:
            authority, key, certificate = self.tls_files(who)
            yield from (f"--cacert={authority}", f"--key={key}", f"--cert={certificate}")
            yield f"--endpoints=https://127.0.0.1:{self.ports.tls}"
        else:
            yield f"--endpoints=127.0.0.1:{self.ports.plain}"


def _status(said: str) -> Status:
    """Return the last error that appears in etcdctl's output."""
    place, text = max((said.rfind(text), text) for text in _CODES)
    return (_CODES[text], text) if place >= 0 else ("", said)


def _news(lines: Iterable[str]) -> Iterator[bytes | Status]:
    for line in lines:
        if line.startswith("{"):
            events = json.loads(line).get("Events") or ()
            yield from (base64.b64decode(event["kv"]["key"]) for event in events)
        else:
            yield _status(line)


def _command(method: str, request: Any) -> list[str]:
    if method == "Cluster.MemberList":
        return ["member", "list", "--consistency=" + ("l" if request.linearizable else "s")]
    if method == "Maintenance.Alarm" and request.action != request.ACTIVATE:
        return ["alarm", "disarm" if request.action else "list"]
    if method not in _COMMANDS:
        raise Inexpressible(f"no command for this {method.partition('.')[2]}")
    if method == "Auth.Authenticate" and not request.password:
        raise Inexpressible("no log-in with an empty password")
    words = [each.format(r=request) for each in _COMMANDS[method].split()]
    if method == "Auth.RoleGrantPermission":
        if not request.perm.key:
            raise Inexpressible("no permission without a key")
        kind = auth_pb2.Permission.Type.Name(request.perm.permType)
        return [*words, kind, *_keys_and_flags(request.perm)]
    return [*words, *_keys_and_flags(request)] if method in _WITH_KEYS else words


def _keys_and_flags(request: Any) -> Iterator[str]:
    yield os.fsdecode(request.key.removeprefix(b"\0"))
    for field, value in request.ListFields():
        if field.name == "range_end":
            yield "--from-key" if value == b"\0" else os.fsdecode(value)
        elif field.name == "lease":
            yield f"--lease={value:x}"
        elif field.name == "serializable":
            yield "--consistency=s"
        elif field.name == "count_only":
            yield from ("--count-only", "--write-out=fields")
        elif field.name in ("revision", "limit"):
            yield f"--{field.name.replace('revision', 'rev')}={value}"
        elif value is True:
            yield "--" + field.name.replace("_", "-")


def _input(method: str, request: Any) -> str:
    """Return the command's standard input: a value, a password or a transaction."""
    if method == "KV.Put":
        return request.value.decode() or "value"
    if method == "Auth.UserChangePassword":
        return f"{request.password}\n"
    if method != "KV.Txn":
        return ""
    compares = [f'mod("{each.key.decode()}") = "{each.mod_revision}"' for each in request.compare]
    parts = (compares, map(_operation, request.success), map(_operation, request.failure))
    return "".join(f"{line}\n" for part in parts for line in (*part, ""))


def _operation(operation: pb.RequestOp) -> str:
    ((field, request),) = operation.ListFields()
    if field.name not in _OPERATIONS:
        raise Inexpressible("no transaction in a transaction")
    value = ["value"] if field.name == "request_put" else []
    return " ".join([_OPERATIONS[field.name], *_keys_and_flags(request), *value])
