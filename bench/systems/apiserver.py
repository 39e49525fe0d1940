"""Runs a real kube-apiserver on top of a cluster, and provides a client for it."""

from __future__ import annotations

import contextlib
import http.client
import json
import secrets
import ssl
import time
from collections.abc import Iterator
from http import HTTPStatus
from pathlib import Path
from typing import Final

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from bench import tls
from bench.systems.cluster import Cluster, ClusterFailed
from bench.systems.member import Member, MemberPlan

_PATIENCE_SECONDS: Final = 300
_LOOK_SECONDS: Final = 0.02
#: Flags that let the apiserver run without controllers or a network, and that disable request throttling.
ALONE: Final = (
    "--bind-address=127.0.0.1",
    "--advertise-address=127.0.0.1",
    "--endpoint-reconciler-type=none",
    "--authorization-mode=AlwaysAllow",
    "--disable-admission-plugins=ServiceAccount",
    "--enable-priority-and-fairness=false",
    "--service-account-issuer=https://localhost",
)


class Refusal(Exception):
    """Raised when the apiserver returns an error response."""


class Connection:
    """A client connection to the apiserver."""

    def __init__(self, port: int, authority: Path, token: str) -> None:
        """Set up the connection, which is opened on the first request."""
        context = ssl.create_default_context(cafile=authority)
        self._https = http.client.HTTPSConnection(
            "127.0.0.1", port, timeout=_PATIENCE_SECONDS, context=context
        )
        self._headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}

    def request(self, path: str, body: bytes | None = None, method: str = "GET") -> bytes:
        """Send a request to ``path``, using POST if ``body`` is given. Raise `Refusal` on an error response."""
        self._https.request(method if body is None else "POST", path, body, self._headers)
        response = self._https.getresponse()
        content = response.read()
        if response.status >= HTTPStatus.MULTIPLE_CHOICES:
            raise Refusal(f"{path}: {response.status} {content[:300]!r}")
        return content

    def watch(self, path: str) -> Iterator[bytes]:
        """Yield the lines of a response as they arrive."""
        self._https.request("GET", path, headers=self._headers)
        yield from self._https.getresponse()

    def close(self) -> None:
        """Close the connection."""
        self._https.close()


class Apiserver:
    """A restartable kube-apiserver that stores its files in the cluster's directory."""

    def __init__(self, program: Path, cluster: Cluster, port: int) -> None:
        """Write the apiserver's key and token files without starting it."""
        self._cluster, self._port, self._token = cluster, port, secrets.token_hex()
        self._home = cluster.directory.path / "apiserver"
        self._home.mkdir()
        (self._home / "tokens").write_text(f"{self._token},bench,1,system:masters\n")
        (self._home / "key").write_bytes(signing_key())
        self._command = (
            str(program),
            *ALONE,
            f"--etcd-servers={','.join(map(tls.url_of, cluster.endpoints))}",
            *tls.client_flags(cluster.endpoints[0], "etcd-cafile", "etcd-certfile", "etcd-keyfile"),
            f"--secure-port={port}",
            f"--cert-dir={self._home}",
            f"--token-auth-file={self._home / 'tokens'}",
            f"--service-account-key-file={self._home / 'key'}",
            f"--service-account-signing-key-file={self._home / 'key'}",
        )

    def connect(self) -> contextlib.closing[Connection]:
        """Return a new connection."""
        return contextlib.closing(Connection(self._port, self._home / "apiserver.crt", self._token))

    def write_kubeconfig(self) -> Path:
        """Write a configuration with which other programs can connect, and return its path."""
        server = {
            "server": f"https://127.0.0.1:{self._port}",
            "certificate-authority": str(self._home / "apiserver.crt"),
        }
        config = {
            "clusters": [{"name": "bench", "cluster": server}],
            "users": [{"name": "bench", "user": {"token": self._token}}],
            "contexts": [{"name": "bench", "context": {"cluster": "bench", "user": "bench"}}],
            "current-context": "bench",
        }
        path = self._home / "kubeconfig"
        path.write_text(json.dumps({"apiVersion": "v1", "kind": "Config", **config}))
        return path

    def process(self, *flags: str) -> Member:
        """Return an unstarted apiserver process with the given additional flags."""
        plan = MemberPlan("apiserver", (*self._command, *flags), "")
        return Member(plan, self._cluster.directory)

    @contextlib.contextmanager
    def running(self, *flags: str, until: str) -> Iterator[None]:
        """Start the apiserver, wait until it serves the path ``until``, and stop it when the context exits."""
        process = self.process(*flags)
        process.start()
        try:
            deadline = time.monotonic() + _PATIENCE_SECONDS
            while not self._answers(until):
                if process.has_ended() or time.monotonic() > deadline:
                    raise ClusterFailed(f"the apiserver does not serve:\n{process.log_tail()}")
                time.sleep(_LOOK_SECONDS)
            yield
        finally:
            process.stop()

    def _answers(self, path: str) -> bool:
        with contextlib.suppress(OSError, Refusal), self.connect() as connection:
            connection.request(path)
            return True
        return False


def signing_key() -> bytes:
    """Generate a key for signing service account tokens."""
    return ec.generate_private_key(ec.SECP256R1()).private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.TraditionalOpenSSL,
        serialization.NoEncryption(),
    )
