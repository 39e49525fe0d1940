"""Tests for detecting differences between a member and the etcd server that it will replace."""

from __future__ import annotations

import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from zetcd.client.web import TlsOptions, parse_web_address
from zetcd.config.loading import bootstrap_config_from_table
from zetcd.standby import comparison, probes

TLS = "client-transport-security"
GUARDED = {"listen-client-urls": ["https://127.0.0.1:2379"], TLS: {"client-cert-auth": True}}
GUARDED["listen-native-client-urls"] = ["tcp://127.0.0.1:2382"]


def config(table):
    return bootstrap_config_from_table(GUARDED | table)


def codes(differences):
    return {each.code: each.blocks for each in differences}


@pytest.mark.parametrize(
    ("key", "value", "blocks", "is_harmless_in_the_member"),
    [
        ("max-txn-ops", 1024, True, True),
        ("max-request-bytes", 10_000_000, True, True),
        ("watch-progress-notify-interval", "5s", True, True),
        ("auth-token", "jwt,sign-method=RS256,pub-key=/key", True, True),
        ("tls-min-version", "TLS1.3", True, False),
        ("host-whitelist", ["etcd"], True, False),
        ("quota-backend-bytes", -1, False, True),
        ("auto-compaction-retention", "1h", False, False),
    ],
)
def test_a_setting_that_only_one_side_has(key, value, blocks, is_harmless_in_the_member):
    plain, changed = config({}), config({key: value})
    assert codes(comparison.setting_differences(plain, changed)) == {key: blocks}
    assert codes(comparison.setting_differences(changed, changed)) == {}
    assert (not codes(comparison.setting_differences(changed, plain))) == is_harmless_in_the_member


@pytest.mark.parametrize(("copy", "found"), [("new", []), ("old", [True]), (None, [False])])
def test_revocation_lists_are_compared_by_content(tmp_path, copy, found):
    (tmp_path / "etcd").write_text("new")
    if copy:
        (tmp_path / "own").write_text(copy)
    own, etcd = (config({TLS: {"client-crl-file": str(tmp_path / e)}}) for e in ("own", "etcd"))
    assert [each.blocks for each in comparison.setting_differences(own, etcd)] == found


@pytest.mark.parametrize(
    ("url", "code"),
    [
        ("unixs:///run/etcd.sock", "etcd-listener"),
        ("https://127.0.0.1:4001", "etcd-listener"),
        ("http://127.0.0.1:12379", "listen-client-urls"),
    ],
)
def test_another_listener_of_etcd(url, code):
    own = config({"standby": {"pass-to": "127.0.0.1:12379"}})
    etcd = config({"listen-client-urls": ["https://127.0.0.1:12379", url]})
    assert codes(comparison.listener_differences(own, etcd)) == {code: True}


@pytest.mark.parametrize(
    ("table", "has_users", "found"),
    [
        ({}, False, [True]),
        ({}, True, [True]),
        ({"listen-client-urls": ["https://[::1]:2379", "http://[::1]:2479"]}, True, [True, True]),
        ({"listen-native-client-urls": ["tcp://0.0.0.0:2382"]}, True, [True]),
        ({"standby": {"listen-urls": ["http://127.0.0.1:2479"]}}, False, [True, True]),
        ({"gateway": {"native-processes": 0}}, False, []),
        ({"native-client-keys-file": "/keys"}, False, []),
        ({TLS: {}}, False, []),
    ],
)
def test_ports_that_demand_no_certificate(table, has_users, found):
    assert [e.blocks for e in comparison.open_ports(config(table), has_users=has_users)] == found


@pytest.mark.parametrize(
    ("status", "found"), [(200, [True]), (401, [True]), (404, []), (503, [False])]
)
def test_the_v2_api_is_refused(status, found):
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(status if self.path.startswith("/v2/keys") else 404)
            self.end_headers()

    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        serving = threading.Thread(target=server.handle_request, daemon=True)
        serving.start()
        address = parse_web_address(f"http://127.0.0.1:{server.server_port}")
        assert [each.blocks for each in probes.v2_api(address, TlsOptions())] == found
        serving.join()


@pytest.mark.parametrize(
    ("own", "etcds", "blocks"),
    [
        ([], [], False),
        ([], ["*"], False),
        (["*"], [], False),
        ([], ["a"], True),
        (["*"], ["a"], True),
    ],
)
def test_only_a_list_of_origins_in_etcd_blocks_a_cutover(own, etcds, blocks):
    found = comparison.setting_differences(config({"cors": own}), config({"cors": etcds}))
    assert codes(found) == ({"cors": True} if blocks else {})
