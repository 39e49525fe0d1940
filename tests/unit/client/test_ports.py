"""Tests for detecting which kind of service is listening on a port, using real sockets."""

from __future__ import annotations

import socket
import ssl
from pathlib import Path

import pytest
import zmq

from tests.certificates import Authority
from tests.ports import free_port
from tests.unit.client.listeners import HOST, stream, web, zeromq
from zetcd.client import ports
from zetcd.client.ports import PortService, advice, diagnose_endpoints, service_at


@pytest.fixture(autouse=True)
def _patient_probes(monkeypatch):
    monkeypatch.setattr(ports, "_SILENCE_SECONDS", 30)


def test_ports_of_a_member() -> None:
    with zeromq(zmq.ROUTER) as native, zeromq(zmq.PULL) as peers, stream(web) as etcd:
        assert service_at(HOST, native) is PortService.NATIVE
        assert service_at(HOST, peers) is PortService.PEERS
        assert service_at(HOST, etcd) is PortService.ETCD
        assert advice("http", HOST, native).endswith(f"use tcp://{HOST}:{native}")
        assert advice("tcp", HOST, native) == ""
        assert advice("tcp", HOST, etcd).endswith(f"use http://{HOST}:{etcd} (unencrypted)")
        assert "peer port" in advice("tcp", HOST, peers)
        urls = [f"tcp://{HOST}:{port}" for port in (etcd, peers)]
        others = [f"tcp://{HOST}:{port}" for port in (free_port(), native)]
        assert list(diagnose_endpoints([*others, *urls])) == urls


def test_one_connection_identifies_a_web_server_that_waits_for_a_whole_request():
    requests = []

    def serve(connection):
        with connection.makefile("rb") as lines:
            requests.append(lines.readline())
            if requests[-1].endswith(b" HTTP/1.1\r\n") and lines.readline() == b"\r\n":
                connection.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")

    with stream(serve) as port:
        assert service_at(HOST, port) is PortService.ETCD
    assert len(requests) == 1


def test_a_port_that_serves_grpc_again_is_not_called_a_wrong_port():
    def both(connection):
        is_http2 = connection.recv(1000).startswith(b"PRI ")
        connection.sendall(b"\0\0\0\4\0\0\0\0\0" if is_http2 else b"HTTP/1.1 200 OK\r\n\r\n")

    with stream(both) as balancer, stream(web) as metrics:
        assert advice("http", HOST, balancer) == ""
        assert "not gRPC" in advice("http", HOST, metrics)


def test_a_port_with_tls(tmp_path: Path) -> None:
    issued = Authority(tmp_path).issue("server", addresses=(HOST,))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(issued.certificate, issued.key)

    def serve(connection: socket.socket) -> None:
        with context.wrap_socket(connection, server_side=True) as secure:
            secure.recv(1)

    with stream(serve) as port:
        assert service_at(HOST, port) is PortService.ETCD_TLS
        assert advice("http", HOST, port).endswith(f"use https://{HOST}:{port}")
        (problem,) = diagnose_endpoints([f"tcp://{HOST}:{port}"]).values()
        assert problem.endswith(f"use https://{HOST}:{port}")


def test_whoever_is_not_there_is_left_to_the_client() -> None:
    port = free_port()
    assert service_at(HOST, port) is PortService.UNKNOWN
    assert diagnose_endpoints([f"tcp://{HOST}:{port}"]) == {}


@pytest.mark.parametrize("scheme", ["tcp", "http", "https"])
def test_a_service_that_nobody_knows(scheme: str) -> None:
    with stream(lambda connection: connection.sendall(b"220 mail\r\n")) as port:
        assert advice(scheme, HOST, port) == ""
