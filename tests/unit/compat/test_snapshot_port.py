"""Tests that the snapshot port for 0.1.0 members opens and closes according to the cluster's version."""

from __future__ import annotations

import contextlib
import socket
from urllib.parse import urlsplit

import zmq
from msgspec.structs import replace

from zetcd.compat.snapshot_port import follow_version
from zetcd.messages.node import MemberTable
from zetcd.runtime.peers.snapshot_socket import ZmqSnapshotListener


def test_it_is_open_until_the_cluster_has_a_version() -> None:
    url, old = "tcp://127.0.0.1:0", MemberTable(())
    new = replace(old, cluster_version=replace(old.cluster_version, log_version=3))
    with zmq.Context() as context, contextlib.closing(ZmqSnapshotListener(context, ())) as listener:
        assert follow_version(listener, url, old)
        assert not follow_version(listener, url, old)
        socket.create_connection(("127.0.0.1", urlsplit(listener.urls[0]).port)).close()
        assert follow_version(listener, url, new)
        assert listener.urls == ()
