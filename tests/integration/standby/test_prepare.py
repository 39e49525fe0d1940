"""Migrates a real etcd with custom settings, using only the commands that ``zetcd standby prepare`` prints."""

from __future__ import annotations

import os
import re
import shlex
import sys
from contextlib import ExitStack
from dataclasses import replace

import pytest

from tests.certificates import Authority
from tests.integration.cluster import PATIENCE_SECONDS, wait_until
from tests.integration.standby.commands import typed
from tests.integration.standby.scene import PASSING, Process, etcd_program
from tests.ports import free_base_port
from zetcd.client.web import TlsOptions
from zetcd.config import load_config
from zetcd.errors import ExitCode
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.standby.source import SourceClient, SourceError, SourceOptions
from zetcd.supervision.status_query import query_status

pytestmark = [pytest.mark.integration, pytest.mark.timeout(900)]

ZETCD = (sys.executable, "-m", "zetcd")
NAMES = ("a", "b")
#: Each etcd member uses two ports, and the standby's ports come after those.
OFFSET = 2 * len(NAMES)


def commands(said):
    return [shlex.split(each) for each in re.findall(r"(?m)^  \$ zetcd (.*)", said)]


class Machine:
    """One etcd member, together with the directory of the standby member that runs alongside it."""

    def __init__(self, stack, directory, name, port, flags):
        self.directory, self.url = directory / name, f"https://127.0.0.1:{port}"
        self.etcd, self.member, self.replicator = (
            stack.enter_context(Process(directory / f"{name}-{each}.log"))
            for each in ("etcd", "member", "replicator")
        )
        stack.callback(self.stop_member)
        peer = f"https://127.0.0.1:{port + 1}"
        self.flags = [*flags, "--name", name, f"--data-dir={name}.etcd"]
        self.flags += [f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"]
        self.start_etcd(self.url)

    def start_etcd(self, url):
        self.etcd.kill()
        variables = ("ETCD_MAX_REQUEST_BYTES=4194304", f"ETCD_LISTEN_CLIENT_URLS={url}")
        start = ("env", "-C", self.directory.parent, *variables, etcd_program())
        self.etcd.run(*start, *self.flags, f"--advertise-client-urls={self.url}")

    def stop_member(self):
        if self.member.process:
            self.member.process.terminate()
            self.member.process.wait(PATIENCE_SECONDS)
            self.member.kill()

    def first_command(self):
        flags = [f"--pid={self.etcd.process.pid}", f"--port-offset={OFFSET}"]
        return ["standby", "prepare", "--dir", str(self.directory), *flags]

    def follow(self, command):
        """Run a command, then the services and follow-up commands that it prints. Return the final output."""
        code, said = typed(*ZETCD, *command)
        print(said)
        assert code == 0, said
        assert ("seeded at" in said) == ("of the quota" in said)
        *services, then = commands(said)
        if not any("supervise" in each for each in services):
            return said
        self.stop_member()
        for each in services:
            (self.member if "supervise" in each else self.replicator).run(*ZETCD, *each)
        config = load_config(self.directory / "config.toml")
        wait_until(lambda: query_status(config).status is not None, "the member runs")
        return self.follow(then)


def secure(directory):
    """Return etcd's TLS flags (with relative paths), a valid client certificate and a revoked one."""
    clients, peers = Authority(directory, "server-ca"), Authority(directory, "peer-ca")
    flags = ["--client-crl-file=revoked.crl"]
    for prefix, name, authority in (("", "server", clients), ("peer-", "peer", peers)):
        authority.issue(name, addresses=("127.0.0.1",))
        flags += [f"--{prefix}cert-file={name}.pem", f"--{prefix}key-file={name}-key.pem"]
        flags += [f"--{prefix}trusted-ca-file={name}-ca.pem", f"--{prefix}client-cert-auth"]
    issued = clients.issue("application"), clients.issue("stolen")
    clients.revoke(directory / "revoked.crl", issued[1].serial, is_der=True)
    tls = TlsOptions(ca_file=str(clients.file))
    return flags, *(replace(tls, cert_file=str(e.certificate), key_file=str(e.key)) for e in issued)


def call(url, tls, *operations):
    """Return the response to a transaction, or None if it fails."""
    with SourceClient(SourceOptions((url,), tls)) as source:
        try:
            return source.call("KV/Txn", pb.TxnRequest(success=operations), pb.TxnResponse, 20)
        except SourceError:
            return None


def put(key, size=1):
    return pb.RequestOp(request_put=pb.PutRequest(key=key, value=bytes(size)))


def behaviour(url, tls, revoked):
    return {
        "long": call(url, tls, *(put(b"%d" % each) for each in range(200))) is not None,
        "large": call(url, tls, put(b"large", 2_500_000)) is not None,
        "revoked": call(url, revoked, put(b"k")) is not None,
        "anonymous": call(url, replace(tls, cert_file="", key_file=""), put(b"k")) is not None,
    }


def test_an_etcd_with_raised_limits_a_crl_and_peer_certificates_moves(tmp_path):
    flags, tls, revoked = secure(tmp_path)
    base = free_base_port(2 * OFFSET)
    ports = dict(zip(NAMES, range(base, base + OFFSET, 2), strict=True))
    founders = ",".join(f"{name}=https://127.0.0.1:{port + 1}" for name, port in ports.items())
    flags += [f"--initial-cluster={founders}", "--max-txn-ops", "1024", "--backend-batch-limit=7"]
    with ExitStack() as stack:
        first, second = machines = [Machine(stack, tmp_path, *e, flags) for e in ports.items()]
        wait_until(lambda: all(call(e.url, tls, put(b"k")) for e in machines), "etcd serves")
        before = behaviour(first.url, tls, revoked)
        assert before == {"long": True, "large": True, "revoked": False, "anonymous": False}

        code, said = typed(*ZETCD, *first.first_command(), "--dry-run")
        assert (code, "--backend-batch-limit" in said) == (0, True), said
        assert typed(*ZETCD, *second.first_command())[0] == ExitCode.JOIN
        assert not any(each.directory.exists() for each in machines)

        for machine, step in [(each, each.follow(each.first_command())) for each in machines]:
            url = re.search(r"listen-client-urls to (\S+) and leave", step)[1]
            # The suggested port may be in use by another test.
            url = f"{url.rpartition(':')[0]}:{free_base_port(1)}"
            machine.start_etcd(url)
            wait_until(lambda url=url: call(url, tls, put(b"k")), "etcd serves")
            said = machine.follow(commands(step)[-1])
        (cutover,) = commands(said)
        a_dropped_setting_is_refused(second.directory / "config.toml", cutover)

        last = call(first.url, tls, put(b"last")).header
        for _ in range(20):
            code, said = typed(*ZETCD, *cutover)
            if code == 0 or not any(each in said for each in PASSING):
                break
        print(said)
        assert code == 0, said
        for each in machines:
            each.etcd.kill()
        header = call(second.url, tls, put(b"next")).header
        assert header.cluster_id != last.cluster_id
        assert header.revision == last.revision + 1
        for each in machines:
            assert behaviour(each.url, tls, revoked) == before
            peers = load_config(each.directory / "config.toml").peer_transport_security
            assert peers.trusted_ca_file == str(tmp_path / "peer-ca.pem")


def a_dropped_setting_is_refused(file, cutover):
    text = file.read_text()
    keys = ("max-txn-ops", "max-request-bytes", "client-crl-file")
    file.write_text(re.sub(rf"(?m)^({'|'.join(keys)}) .*", "", text))
    code, said = typed(*ZETCD, *cutover)
    file.write_text(text)
    assert (code, [each for each in keys if each not in said]) == (1, []), said
    assert typed(*ZETCD, *cutover, "--check")[0] == 1, "an edit needs a restart"
    os.utime(file, (0, 0))
