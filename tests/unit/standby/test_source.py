"""Tests for the TLS options of the connection to the source."""

from __future__ import annotations

import pytest

from zetcd.client.web import TlsOptions
from zetcd.errors import InvalidArgument
from zetcd.standby.source import SourceClient, SourceOptions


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


@pytest.mark.parametrize(
    ("file", "spellings"),
    [
        ("ca_file", "--cacert, ZETCD_STANDBY_CACERT, ETCDCTL_CACERT"),
        ("cert_file", "--cert, ZETCD_STANDBY_CERT, ETCDCTL_CERT"),
        ("key_file", "--key, ZETCD_STANDBY_KEY, ETCDCTL_KEY"),
    ],
)
@pytest.mark.parametrize("others", [(), ("https://node1:2379",)])
def test_tls_files_are_refused_for_an_unencrypted_source(file, spellings, others):
    options = SourceOptions((*others, "http://node2:2379"), TlsOptions(**{file: "some.pem"}))
    with pytest.raises(InvalidArgument, match=f"http://node2:2379.*: {spellings}"):
        SourceClient(options)
