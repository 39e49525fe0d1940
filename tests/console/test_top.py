"""Tests that Top shows writes apart from reads, in the console and in zetcdctl."""

from __future__ import annotations

import re

import pytest
from playwright.sync_api import expect

from tests.console.browser import url_of
from tests.console.clients import zetcdctl
from tests.integration.cluster import Cluster
from zetcd.client import Client
from zetcd.messages.kv import PutRequest, RangeRequest, TxnRequest, TxnResponse

pytestmark = pytest.mark.timeout(600)


def assert_counts(page, node, expected):
    """Assert each prefix's reads and writes, on the page and in zetcdctl."""
    page.goto(url_of(node, "top"))
    for prefix, counts in expected.items():
        row = page.get_by_role("table", name="Prefix").locator("tr", has_text=prefix)
        expect(row.locator("[data-heading=Reads], [data-heading=Writes]")).to_have_text(counts)
    text = zetcdctl(f"--endpoints={node.client_url}", "top")
    rows = {row[0]: row[3:5] for row in map(str.split, text.splitlines()) if row}
    assert {prefix: rows[prefix] for prefix in expected} == expected


def test_the_writer_is_told_from_a_busier_reader(page, tmp_path):
    cluster = Cluster(tmp_path, size=1)
    with cluster, Client(cluster.nodes[0].client_url, timeout=60) as client:
        # This gateway gets so few calls that it counts each of them.
        for _ in range(6):
            client.get(b"read/a")
        client.call(TxnRequest(success=(RangeRequest(b"read/a"),)), TxnResponse)
        client.put(b"written/a", b"1")
        client.delete(b"written/a")
        client.call(TxnRequest(failure=(PutRequest(b"written/a"),)), TxnResponse)
        assert_counts(page, cluster.nodes[0], {"read/": ["7", "0"], "written/": ["0", "3"]})
        expect(page.get_by_text(re.compile("The most writes come .* written/"))).to_be_visible()
