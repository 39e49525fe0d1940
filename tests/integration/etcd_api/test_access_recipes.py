"""Follows the recipes in docs/setup.md with a real Patroni and a real kube-apiserver."""

from __future__ import annotations

import json
import re
import shutil
import tempfile
from pathlib import Path

import pytest

from tests.integration import sites
from tests.integration.cluster import wait_until
from tests.integration.etcd_api.apiserver import APISERVER, running_apiserver
from tests.integration.etcd_api.patroni import LEADS, NEEDS_PATRONI, patroni_in
from tests.manual.blocks import DOCS, chapters
from zetcd.errors import Compacted

pytestmark = [
    pytest.mark.integration,
    pytest.mark.clients,
    pytest.mark.built,
    pytest.mark.timeout(900),
]
site = sites.site
PAGE = (DOCS / "setup.md").read_text()


def recipe(site, title, language, directory):
    """Run a chapter's grant command, and return its settings, adapted to the member and ``directory``."""
    command = chapters(PAGE)[title][0].script.removeprefix("zetcd ")
    site.type("a", f"{command} --out {directory}")
    text = re.search(rf"```{language}\n(.*?)```", PAGE, re.DOTALL)[1]
    text = re.sub(r"node1:2379\S*", f"127.0.0.1:{site.ports['a']}", text)
    return re.sub(r"/etc/\S*/zetcd", str(directory), text)


def restart_with(site, old, new):
    config = Path("a/config.toml")
    assert old in config.read_text()
    config.write_text(config.read_text().replace(old, new))
    site.stop("a")
    site.start("a")


@NEEDS_PATRONI
def test_patroni_keeps_its_lock_while_its_tokens_expire(site, tmp_path):
    restart_with(site, "ttl=1h", "ttl=8s")
    log = tmp_path / "patroni.log"
    with tempfile.TemporaryDirectory() as home:
        files = Path(home, "zetcd")
        section = recipe(site, "Patroni", "yaml", files)
        section = section.replace("PASSWORD", (files / "password").read_text())
        with patroni_in(home, section, log, {"loop_wait": 5}), site.client("a") as root:
            wait_until(lambda: log.read_text().count(LEADS) > 8, "Patroni keeps its lock", 180)
            assert root.get(b"/service/test/leader").kvs[0].value == b"db1"
            assert log.read_text().count("Trying to authenticate") > 2
            assert "demot" not in log.read_text().lower()


def assert_stores_and_compacts(site, flags):
    def is_compacted():
        try:
            root.get(b"/registry/configmaps/default/first", revision=revision)
        except Compacted:
            return True
        # Only a later revision can be compacted.
        root.put(b"other", b"")
        return False

    with running_apiserver(flags) as apiserver, site.client("a") as root:
        path = "/api/v1/namespaces/default/configmaps"
        made = json.loads(apiserver.request(path, b'{"metadata": {"name": "first"}}'))
        revision = int(made["metadata"]["resourceVersion"])
        wait_until(is_compacted, "the history is compacted", 120)
        assert json.loads(apiserver.request(path))["items"][0]["metadata"] == made["metadata"]
    assert "permission denied" not in Path("apiserver.log").read_text()


@pytest.mark.skipif(
    not shutil.which(APISERVER), reason="needs kube-apiserver: make suite NAME=clients"
)
class TestApiserver:
    def test_with_a_prefix_the_cluster_compacts(self, site, tmp_path):
        restart_with(site, 'retention = "1h"', 'retention = "10s"')
        assert_stores_and_compacts(site, recipe(site, "Kubernetes", "text", tmp_path / "files"))

    def test_as_an_administrator_it_compacts(self, site, tmp_path):
        flags = recipe(site, "Kubernetes", "text", tmp_path / "limited")
        site.type("a", "grant kubernetes --admin")
        flags = flags.replace("/limited/", "/kubernetes/").replace("interval=0", "interval=10s")
        assert_stores_and_compacts(site, flags)
