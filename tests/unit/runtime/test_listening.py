"""Tests that a listen URL that is in use or not available on this host is reported before startup."""

from __future__ import annotations

import socket
from pathlib import Path

import pytest

from tests.ports import free_port
from tests.wording import mentions
from zetcd.errors import ConfigError, PortInUse
from zetcd.runtime.listening import check_listen_urls, listening_socket


def test_a_free_port_may_be_listened_on_afterwards() -> None:
    port = free_port()
    check_listen_urls([("listen-peer-urls", f"tcp://127.0.0.1:{port}")])
    socket.create_server(("127.0.0.1", port)).close()


def test_a_port_in_use_is_named_after_the_patience_is_over() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        url = f"tcp://127.0.0.1:{server.getsockname()[1]}"
        pauses: list[float] = []
        with pytest.raises(PortInUse, match=f"listen-peer-urls {url}"):
            check_listen_urls(
                [("listen-peer-urls", url)], patience_seconds=0.1, pause=pauses.append
            )
    assert sum(pauses) == pytest.approx(0.1)


def test_a_port_that_becomes_free_is_taken() -> None:
    server = socket.create_server(("127.0.0.1", free_port()))
    url = f"tcp://127.0.0.1:{server.getsockname()[1]}"
    check_listen_urls([("listen-peer-urls", url)], pause=lambda _seconds: server.close())


def test_an_address_of_another_machine_is_a_problem_of_the_configuration() -> None:
    with pytest.raises(ConfigError) as caught:
        check_listen_urls([("listen-peer-urls", "tcp://192.0.2.1:2380")])
    (problem,) = caught.value.problems
    assert problem.key == "listen-peer-urls"
    assert "Cannot assign requested address" in problem.why


def test_a_socket_in_a_directory_that_is_not_there(tmp_path: Path) -> None:
    check_listen_urls([("listen-client-urls", f"unix://{tmp_path}/a.sock")])
    with pytest.raises(ConfigError) as caught:
        check_listen_urls([("listen-client-urls", f"unix://{tmp_path}/none/a.sock")])
    (problem,) = caught.value.problems
    assert problem.value == f'"unix://{tmp_path}/none/a.sock"'
    assert mentions(problem.why, f"{tmp_path}/none", "No such file or directory")


def test_an_accepted_connection_has_keep_alive() -> None:
    listener, where = listening_socket("127.0.0.1", 0)
    with listener:
        listener.bind(where)
        listener.listen()
        with socket.create_connection(listener.getsockname()), listener.accept()[0] as accepted:
            assert accepted.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE)
            assert accepted.getsockopt(socket.IPPROTO_TCP, socket.TCP_KEEPIDLE) <= 30
