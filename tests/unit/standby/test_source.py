"""Tests for choosing the host name used to verify the certificate of the ``pass-to`` member."""

from __future__ import annotations

import pytest

from zetcd.standby.source import SourceOptions


@pytest.mark.parametrize(
    ("advertised", "host"),
    [
        (["https://node2:2379"], "node2"),
        (["https://10.0.0.2:2379", "https://node2:2379"], "node2"),
        (["https://[fd00::3]:2379"], "fd00::3"),
        (["unix:///run/socket", "http://localhost:2379"], "node1"),
    ],
)
def test_it_is_the_name_of_this_machine(advertised, host):
    assert SourceOptions(("https://node1:2379", "https://node2:2379")).host_of(advertised) == host
