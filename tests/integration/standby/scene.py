"""Runs a real etcd (one or three members, optionally with TLS and users) and a standby seeded from it.

    with Etcd(tmp_path / "etcd", size=3, is_secure=True) as etcd, Standby(tmp_path / "zetcd", etcd) as standby:
        etcd.client.put(b"k", b"v")
        standby.wait_caught_up()

To override the pinned etcd version, set ``$ZETCD_TEST_ETCD`` to ``3.5``, ``3.6`` or the path of an executable.
"""

from __future__ import annotations

import os
import signal
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from bench.peers.build import PROGRAMS, BuildUnavailable, build_program
from bench.systems.member import MemberProcess
from tests.certificates import Authority
from tests.integration.cluster import PATIENCE_SECONDS, Cluster, Node, wait_until
from tests.logs import whole_lines
from tests.rig.systems import System
from zetcd.client import Client, ClientOptions
from zetcd.client.web import TlsOptions
from zetcd.commands.zetcdutl.main import run as zetcdutl
from zetcd.errors import ZetcdError
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.standby.source import SourceClient, SourceError, SourceOptions

PASSWORD = "the password of root"
#: Transient cutover errors that occur on a busy machine and go away on retry.
PASSING = (
    "was abandoned",
    "The outcome is unknown",
    "behind its source",
    "an unfinished cutover",
    "is slow",
    "is behind",
    # The punctuation excludes "is missing from", which reports a difference between the stores.
    "is missing.",
    "is missing,",
    "no replicator is running",
    "would be unable to replicate",
)


def etcd_program():
    chosen = os.environ.get("ZETCD_TEST_ETCD", "")
    try:
        return build_program(f"etcd{chosen}") if f"etcd{chosen}" in PROGRAMS else chosen
    except BuildUnavailable as error:
        pytest.skip(str(error))


class Process:
    """A process that a test starts and kills. Its output is written to a log file."""

    def __init__(self, log_path):
        self.log_path = log_path
        self.process = None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()

    def run(self, *command):
        assert self.process is None
        self.log_path.parent.mkdir(parents=True, exist_ok=True)
        self.process = MemberProcess(command, self.log_path)

    def kill(self):
        if self.process is not None:
            self.process.end(signal.SIGKILL)
            self.process = None

    def log(self):
        return whole_lines(self.log_path)


class EtcdMember(Node):
    """An etcd member that advertises `client_port`, but listens on `hidden_port` when behind a standby."""

    is_hidden = False

    @property
    def hidden_port(self):
        return self.native_port

    @property
    def hidden_url(self):
        return f"{self.client_scheme}://{self.host}:{self.hidden_port}"

    def hide(self):
        self.kill()
        flags = (*self.system.flags, f"--listen-client-urls={self.hidden_url}")
        self.is_hidden, self.system = True, replace(self.system, flags=flags)
        self.start()


class _EtcdCluster(Cluster):
    node_type = EtcdMember


class Origin:
    """The source cluster that a standby replicates. `options` specifies how to connect to it."""

    options: SourceOptions
    #: The settings that let zetcd serve the same clients as the source. The text starts with a TOML table header.
    tls_settings = ""
    scheme = "http"

    def client_at(self, *urls, user=None, password=PASSWORD):
        """Return a client that uses this source's certificates and, by default, logs in as its root user."""
        user = self.options.user if user is None else user
        options = ClientOptions(
            timeout=20.0, tls=self.options.tls, user=user, password=password if user else ""
        )
        return Client(urls or self.options.endpoints, options=options)

    def source_flags(self):
        """Return the ``zetcd standby`` flags that specify this source."""
        tls = self.options.tls
        flags = {
            "--from": ",".join(self.options.endpoints),
            "--cacert": tls.ca_file,
            "--cert": tls.cert_file,
            "--key": tls.key_file,
            "--user": self.options.user,
            "--password": self.options.password,
        }
        return [word for flag, value in flags.items() if value for word in (flag, value)]

    def revision(self):
        with SourceClient(self.options) as source:
            request = pb.RangeRequest(key=b"any")
            return source.call("KV/Range", request, pb.RangeResponse, 20).header.revision

    def save(self, path):
        """Save a snapshot of the source to a file."""
        with SourceClient(self.options) as source, path.open("wb") as file:
            source.login(20)
            stream = source.stream(
                "Maintenance/Snapshot", pb.SnapshotRequest(), pb.SnapshotResponse
            )
            file.writelines(each.blob for each in stream.all(20))
        return path


class Zetcd(Origin):
    """Wraps a running `Cluster` for use as a source."""

    def __init__(self, cluster):
        urls = [f"http://127.0.0.1:{each.client_port}" for each in cluster.nodes]
        self.options = SourceOptions(tuple(urls))


class Etcd(Origin):
    """A context manager that runs a real etcd cluster.

    If ``is_secure`` is set, the cluster requires TLS, client certificates and a password.
    """

    def __init__(self, directory: Path, size=1, *, is_secure=False, flags=()):
        self.directory, self.is_secure = directory, is_secure
        self.scheme = "https" if is_secure else "http"
        login = (self._certify(), "root", PASSWORD) if is_secure else ()
        flags = ("--bcrypt-cost=4", "--log-level=warn", *flags)
        system = System("etcd", etcd=str(etcd_program()), flags=flags)
        self.members = _EtcdCluster(directory, size, system=system, equip=self._equip).nodes
        self.options = SourceOptions(tuple(each.client_url for each in self.members), *login)

    def _equip(self, member):
        member.name = f"etcd{member.number}"
        member.client_scheme, member.settings = self.scheme, self.tls_settings

    def _certify(self):
        self.authority = Authority(self.directory / "certificates")
        server = self.authority.issue("server", addresses=("127.0.0.1",))
        client = self.authority.issue("anybody")
        files = {
            "cert-file": server.certificate,
            "key-file": server.key,
            "trusted-ca-file": self.authority.file,
        }
        self.tls_settings = "[client-transport-security]\nclient-cert-auth = true\n" + "".join(
            f'{key} = "{path}"\n' for key, path in files.items()
        )
        return TlsOptions(
            ca_file=str(self.authority.file),
            cert_file=str(client.certificate),
            key_file=str(client.key),
        )

    def __enter__(self):
        try:
            for member in self.members:
                member.start()
            for member in self.members:
                self.wait_serving(member)
            if self.is_secure:
                with self.client_at(user="") as client:
                    client.user_add("root", PASSWORD)
                    client.role_add("root")
                    client.user_grant_role("root", "root")
                    client.auth_enable()
            #: A client that is logged in as root.
            self.client = self.client_at()
        except BaseException:
            self.kill()
            raise
        return self

    def __exit__(self, *_):
        self.client.close()
        self.kill()

    def kill(self):
        for member in self.members:
            member.close()

    def wait_serving(self, member):
        url = member.hidden_url if member.is_hidden else member.client_url
        options = SourceOptions((url,), self.options.tls, self.options.user, self.options.password)

        def serves():
            member.assert_running()
            with SourceClient(options) as source:
                try:
                    return bool(
                        source.call("KV/Range", pb.RangeRequest(key=b"k"), pb.RangeResponse)
                    )
                except SourceError:
                    return False

        wait_until(serves, f"{member.name} serves")


class Standby(Cluster):
    """A context manager that runs a zetcd cluster seeded from ``origin``, with one replicator per member.

    To use the class outside a ``with`` statement, call `seed`, start the `nodes` and `replicators` as needed, and
    finally call `close`.
    """

    def __init__(self, directory: Path, origin: Origin, size=1, extra=""):
        super().__init__(directory, size, extra + origin.tls_settings)
        self.directory, self.origin = directory, origin
        self.replicators = [Process(each.directory / "replicator.log") for each in self.nodes]
        for node in self.nodes:
            text = node.config_path.read_text()
            node.config_path.write_text(text.replace('["http://', f'["{origin.scheme}://'))

    def __enter__(self):
        try:
            self.seed()
            for number, node in enumerate(self.nodes):
                node.start()
                self.start_replicator(number)
            self.wait_caught_up()
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        for each in self.replicators:
            each.kill()
        self._end()

    def seed(self, snapshot=None):
        """Restore a snapshot on every member. By default, take a new snapshot of the source."""
        snapshot = snapshot or self.origin.save(self.directory / "seed.db")
        for node in self.nodes:
            arguments = ["snapshot", "restore", str(snapshot), "--standby", "--name", node.name]
            arguments += ["--data-dir", str(node.data_dir)]
            arguments += ["--initial-cluster", node.config.initial_cluster]
            assert zetcdutl([*arguments, "--initial-advertise-peer-urls", node.peer_url]) == 0

    def command(self, name, *flags, number=0):
        """Return the ``zetcd standby NAME`` command line for one member. Later flags override earlier ones."""
        config = str(self.nodes[number].config_path)
        start = [sys.executable, "-m", "zetcd", "standby", name, config]
        return [*start, *self.origin.source_flags(), *flags]

    def start_replicator(self, number=0, *flags):
        self.replicators[number].run(*self.command("run", *flags, number=number))

    def url_of(self, node):
        return f"{self.origin.scheme}://127.0.0.1:{node.client_port}"

    def leader(self):
        """Return the leader, using the supervisors' status because it requires no login."""
        found = []

        def is_known():
            found[:] = [e for e in self.running if (own := e.status()) and own.role == "leader"]
            return len(found) == 1

        wait_until(is_known, "one member leads")
        return found[0]

    def revision_of(self, node):
        """Return a member's current revision, or 0 if the member does not respond."""
        node.assert_running()
        try:
            with self.client_of(node, 2.0) as client:
                return client.get(b"any", serializable=True).header.revision
        except ZetcdError:
            return 0

    def client_of(self, node, seconds=PATIENCE_SECONDS, **login):
        """Return a client that connects to the member on a port that is never forwarded to the source."""
        given = self.origin.options
        login = login or {"user": given.user, "password": given.password}
        if urls := node.config.standby.listen_urls:
            return Client(urls, options=ClientOptions(timeout=seconds, tls=given.tls, **login))
        return Client(node.endpoint, timeout=seconds, **login)

    def client(self, number=0):
        """Return a client for one member, logged in as root if the source has users."""
        return self.client_of(self.nodes[number])

    def wait_caught_up(self, revision=0):
        """Wait until every running member reaches ``revision``, which defaults to the source's revision."""
        revision = revision or self.origin.revision()
        for node in self.running:
            wait_until(
                lambda node=node: self.revision_of(node) >= revision,
                f"{node.name} has revision {revision}",
            )

    def pass_through(self):
        """Put each member in front of the corresponding etcd member, one machine at a time."""
        for node, member in zip(self.nodes, self.origin.members, strict=True):
            node.stop()
            member.hide()
            self.origin.wait_serving(member)
            _put_in_front(node, member)
            wait_until(lambda node=node: self.revision_of(node) > 0, f"{node.name} serves")

    def start_passing(self):
        """Seed the members and start them all at once in front of their etcd members.

        Use this method instead of a ``with`` statement.
        """
        self.seed()
        for number, member in enumerate(self.origin.members):
            member.hide()
            _put_in_front(self.nodes[number], member)
            self.start_replicator(number)
        for member in self.origin.members:
            self.origin.wait_serving(member)
        self.wait_following()

    def wait_following(self):
        """Wait until the verdict reports no problems with the members or the replicators."""

        def follows():
            status = self.nodes[0].status()
            verdict = status and status.verdict
            if not (verdict and verdict.standby and status.fact("apply", "peer").strip("0")):
                return False
            is_clean = not any(each.code.startswith("standby-") for each in verdict.findings)
            return is_clean and all(each.counts for each in verdict.members)

        wait_until(follows, "the standby follows")


def _put_in_front(node, member):
    text = node.config_path.read_text()
    text = text.replace(f':{node.client_port}"', f':{member.client_port}"')
    text += f'\n[standby]\npass-to = "127.0.0.1:{member.hidden_port}"\n'
    if member.client_scheme == "https":
        # The cutover check rejects a native port, because that port would not require a certificate.
        text += f'listen-urls = ["https://127.0.0.1:{node.client_port}"]\n'
        text += "[gateway]\nnative-processes = 0\n"
    node.config_path.write_text(text)
    node.client_port = member.client_port
    node.start()
