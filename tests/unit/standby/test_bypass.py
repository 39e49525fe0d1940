"""Tests for detecting routes to etcd that would bypass a cutover's hold on client traffic.

The test process stands in for etcd.
"""

from __future__ import annotations

import os
import socket

from zetcd.standby.bypass import bypasses


def test_an_etcd_that_has_kept_its_advertised_port_at_another_address_is_named():
    with (
        socket.create_server(("127.0.0.1", 0)) as hidden,
        socket.create_server(("127.0.0.1", 0)) as kept,
    ):
        port, former = hidden.getsockname()[1], kept.getsockname()[1]
        assert list(bypasses(port, os.getuid(), ())) == []
        [problem] = bypasses(port, os.getuid(), (former,))
    assert f"etcd is also listening on 127.0.0.1 port {former}," in problem
