"""Tests for resolving a cutover attempt when the source is slow to respond, or a proxy answers for it."""

from __future__ import annotations

import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from tests.unit.standby.statuses import status
from zetcd.api.http2.frames import (
    END_HEADERS,
    END_STREAM,
    HEADERS,
    PREFACE,
    pack_frame,
    pack_settings,
)
from zetcd.api.http2.hpack import pack_status
from zetcd.config import Config
from zetcd.messages.standby import ClusterRoleRequest, ClusterRoleResponse, Phase
from zetcd.runtime.standby_socket import MemberSocket
from zetcd.standby.fence import SourceFence, settle_once
from zetcd.standby.source import SourceClient, SourceError, SourceOptions


def test_a_source_that_does_not_answer_in_time_gets_more_of_it():
    abandoned = status(phase=Phase.ABANDONED)
    with (
        socket.create_server(("127.0.0.1", 0)) as silent,
        SourceClient(SourceOptions((f"http://127.0.0.1:{silent.getsockname()[1]}",))) as source,
    ):
        fence = SourceFence(source, abandoned)
        fence.timeout = 0.01
        for seconds in (0.01, 0.02, 0.04):
            with pytest.raises(SourceError, match=f"no response within {seconds} s"):
                settle_once(fence, MemberSocket(Config()), abandoned)


@contextmanager
def behind_proxy(*statuses):
    """Yield a source whose proxy answers the calls of one connection with these HTTP statuses."""

    def refuse():
        connection, _ = proxy.accept()
        with connection, connection.makefile("rb") as file:
            file.read(len(PREFACE))
            connection.sendall(pack_settings({}))
            left = list(statuses)
            while head := file.read(9):
                file.read(int.from_bytes(head[:3]))
                if head[3] == HEADERS:
                    stream, block = int.from_bytes(head[5:]), pack_status(left.pop(0))
                    connection.sendall(pack_frame(HEADERS, END_HEADERS | END_STREAM, stream, block))

    with (
        socket.create_server(("127.0.0.1", 0)) as proxy,
        ThreadPoolExecutor() as pool,
        SourceClient(SourceOptions((f"http://127.0.0.1:{proxy.getsockname()[1]}",))) as source,
    ):
        pool.submit(refuse)
        yield source


@pytest.mark.parametrize("http", [404, 500, 503])
def test_a_proxys_error_does_not_make_the_source_an_etcd(http):
    with behind_proxy(http) as source, pytest.raises(SourceError, match=f"HTTP status {http}"):
        SourceFence(source, status()).is_zetcd()


def test_a_call_that_a_proxy_did_not_find_is_tried_again():
    with behind_proxy(404, 500) as source:
        assert source.call_if_served(ClusterRoleRequest(), ClusterRoleResponse) is None
        with pytest.raises(SourceError, match="HTTP status 500"):
            source.call_if_served(ClusterRoleRequest(), ClusterRoleResponse)
