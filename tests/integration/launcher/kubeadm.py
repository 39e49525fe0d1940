"""Prepares the files that kubeadm installs for etcd on a control plane node."""

from __future__ import annotations

import contextlib
import shutil
import urllib.error
import urllib.request
from collections.abc import Iterator
from pathlib import Path

import grpc
import yaml

from tests.certificates import Authority
from tests.integration.etcd_api.stubs import EtcdClient
from tests.ports import free_ports

MANIFEST = Path(__file__).parents[2] / "testdata" / "launcher" / "kubeadm-etcd.yaml"


class ControlPlaneNode:
    """The certificates and the static pod that kubeadm installs on a node."""

    def __init__(self, directory: Path, authority: Authority, name: str, address: str) -> None:
        self.directory = directory
        self.authority = authority
        self.name = name
        self.address = address
        self.client_port, self.peer_port, self.metrics_port = free_ports(3)
        self.pki = directory / "pki"
        self.pki.mkdir(parents=True)
        shutil.copy(authority.file, self.pki / "ca.crt")
        for role in ("server", "peer", "healthcheck-client"):
            issued = authority.issue(
                f"{name}-{role}", hosts=(name, "localhost"), addresses=(address, "127.0.0.1")
            )
            shutil.copy(issued.certificate, self.pki / f"{role}.crt")
            shutil.copy(issued.key, self.pki / f"{role}.key")

    @property
    def peer_url(self) -> str:
        return f"https://{self.address}:{self.peer_port}"

    def arguments(self, *more: str) -> list[str]:
        """Return the manifest's command line for this node. Flags in ``more`` take precedence."""
        manifest = yaml.safe_load(MANIFEST.read_text())
        command = manifest["spec"]["containers"][0]["command"]
        assert command[0] == "etcd"
        text = "\n".join(command[1:])
        for old, new in (
            ("192.168.0.10", self.address),
            (":2379", f":{self.client_port}"),
            (":2380", f":{self.peer_port}"),
            (":2381", f":{self.metrics_port}"),
            ("control-plane-1", self.name),
            ("/etc/kubernetes/pki/etcd", str(self.pki)),
            ("/var/lib/etcd", str(self.directory / "data")),
        ):
            assert old in text
            text = text.replace(old, new)
        return [*text.split("\n"), *more]

    def probe(self, path: str) -> int:
        """Send an HTTP probe as the kubelet does, and return the status code."""
        url = f"http://127.0.0.1:{self.metrics_port}{path}"
        try:
            with urllib.request.urlopen(url) as answer:
                return int(answer.status)
        except urllib.error.HTTPError as error:
            with error:
                return error.code
        except urllib.error.URLError:
            return 0

    @contextlib.contextmanager
    def client(self) -> Iterator[EtcdClient]:
        """Yield a client that uses the health check certificate, as ``etcdctl`` does inside the pod."""
        names = ("ca.crt", "healthcheck-client.key", "healthcheck-client.crt")
        credentials = grpc.ssl_channel_credentials(
            *((self.pki / name).read_bytes() for name in names)
        )
        client = EtcdClient(f"127.0.0.1:{self.client_port}", credentials)
        yield client
        client.close()
