"""Runs the zetcd commands of docs/standby.md on clusters from `zetcd init`, using --dir."""

from __future__ import annotations

import subprocess
from contextlib import suppress
from pathlib import Path

import pytest

from bench.systems.member import MemberProcess
from tests.integration import sites
from tests.integration.cluster import wait_until
from tests.manual.blocks import page_chapters
from zetcd.errors import ZetcdError

pytestmark = [pytest.mark.integration, pytest.mark.cutovers, pytest.mark.timeout(600)]
site = sites.site
CHAPTERS = page_chapters("standby.md")


def line(title, beginning):
    """Return the arguments of the chapter's zetcd command that starts with ``beginning``."""
    lines = (each for block in CHAPTERS[title] for each in block.script.splitlines())
    found = next(each for each in lines if each.startswith(f"zetcd {beginning}"))
    return found.removeprefix("zetcd ").partition(" &&")[0]


def test_credentials_work_in_the_standby_after_a_promotion(site):
    def start(name, command):
        site.processes[name] = MemberProcess([*sites.ZETCD, *command.split()])

    def run(command):
        subprocess.run([*sites.ZETCD, *command.split()], check=True)

    def has_arrived():
        with suppress(ZetcdError), site.client("b", "shop/client") as shop:
            return len(shop.get_prefix(b"/shop/", serializable=True).kvs) == 2

    with site.client("a") as root:
        root.put(b"/shop/1", b"confidential")
    Path("second").mkdir()
    init = line("Set up", "init").replace("join.secret", "a/join.secret")
    site.type("b", init.replace("s3://backups/zetcd-standby", "second"))
    start("b-replicator", "standby run b/config.toml")
    start("b", "supervise b/config.toml")
    site.type("a", "grant shop --prefix /shop/")
    with site.client("a", "shop/client") as shop:
        shop.put(b"/shop/2", b"confidential")
    wait_until(has_arrived, "the standby has the key and the user")
    prepare = line("Set up", "standby prepare")
    run(prepare.replace("node4:2379", f"127.0.0.1:{site.ports['b']}") + " --dir a")
    assert Path("a/standby.crt").exists()

    site.stop("a")
    run(line("After a disaster", "standby promote").replace("/etc/zetcd", "b"))
    with site.client("b", "shop/client") as shop:
        shop.put(b"/shop/3", b"certificate")
    with site.native_shop("b") as shop:
        assert len(shop.get_prefix(b"/shop/").kvs) == 3
    site.stop("b")
    files = [each for each in Path("b/data").rglob("*") if each.is_file()]
    assert files
    assert not any(b"confidential" in each.read_bytes() for each in files)
