"""Follows docs/standby.md on systemd machines, with the cluster that ``zetcd init`` creates as the primary.

The tests form a single scenario and must run in order. Run them with `make suite NAME=test-setup`.
"""

from __future__ import annotations

import pytest

from tests.integration.cluster import wait_until
from tests.manual.blocks import Block, page_chapters
from tests.manual.machines import HOME
from tests.manual.site import BUCKET
from tests.manual.terminal import MEMBERS, ROOT, send_wheel

pytestmark = [pytest.mark.integration, pytest.mark.systemd, pytest.mark.timeout(1200)]

CHAPTERS = page_chapters("standby.md")
NODES = (*MEMBERS, "node4")


def shop(name):
    """Return the zetcdctl command of an application that connects to the given machine."""
    files = "--cacert shop/ca.crt --cert shop/client.crt --key shop/client.key"
    return f"zetcdctl --endpoints https://{name}:2379 {files} --command-timeout 30s"


def grant(site):
    site["node1"].run("zetcd grant shop --prefix /shop/")
    site["vault"].run("rm -rf shop")
    site["vault"].copy(site["node1"].path(f"{HOME}/shop"), f"{HOME}/shop")


def assert_replicates(site, primary, standby, value):
    site["vault"].run(f"{shop(primary)} put /shop/last {value}")
    get = f"{shop(standby)} get /shop/last --consistency s --print-value-only"
    wait_until(lambda: site["vault"].type(get)[1] == f"{value}\n", f"{standby} has {value}", 60)


def test_the_standby_is_set_up(site, tmp_path):
    send_wheel({"node1": site["node1"]}, ROOT, tmp_path)
    site.set_up()
    site.type([Block("node4", BUCKET), *CHAPTERS["Set up"]])
    grant(site)
    assert_replicates(site, "node1", "node4", "confidential")
    site["node4"].run("! grep -rs confidential /var/lib/zetcd /run/zetcd /dev/shm")


def test_the_keys_are_replaced_in_both_regions(site):
    site.type(CHAPTERS["Replace the keys in both regions"])
    site.type(Block(name, "zetcd rotate begin join.secret") for name in NODES[1:])
    grant(site)
    site.type(Block(name, f"zetcd rotate {e}") for e in ("switch", "finish") for name in NODES)
    site["node1"].run("zetcdctl status --wait 2m")
    assert_replicates(site, "node1", "node4", "rotated")


def test_the_roles_are_exchanged_and_exchanged_again(site):
    there, back = CHAPTERS["Planned switchover"]
    site.type([there])
    assert_replicates(site, "node4", "node1", "there")
    site.type([back])
    assert_replicates(site, "node1", "node4", "back")


def test_the_application_keeps_its_credentials_after_a_disaster(site):
    for name in MEMBERS:
        site.pop(name).power_off()
    site.type(CHAPTERS["After a disaster"])
    assert site["vault"].run(f"{shop('node4')} get /shop/last --print-value-only") == "back\n"
    site["vault"].run(f"{shop('node4')} put /shop/last promoted")


def test_the_lost_region_returns_as_a_standby_of_two_machines(site):
    for name in MEMBERS[:2]:
        site.replace(name)
    init = "zetcd init --standby join.secret --archive s3://backups/zetcd-new"
    site.type(
        [
            Block("node4", "scp /etc/zetcd/join.secret node1:"),
            Block("node1", f"{BUCKET}{init}\nscp /etc/zetcd/join.secret node2:"),
            Block("node2", "zetcd join join.secret"),
            Block("node2", "zetcd standby prepare --from https://node4:2379"),
            Block("node4", "zetcd standby prepare --from https://node1:2379"),
        ]
    )
    assert_replicates(site, "node4", "node2", "returned")


def test_the_archive_of_a_standby_restores_a_primary(site):
    mark = "zetcd backup mark s3://backups/zetcd-new last --wait 2m"
    site["node1"].run(f"{BUCKET}set -a; . /etc/zetcd/root.env; {mark}")
    site.replace("node3")
    site["node3"].copy(site["node1"].path("/etc/zetcd/recovery.secret"), f"{HOME}/recovery.secret")
    for name in ("node1", "node2", "node4"):
        site.pop(name).power_off()
    site["node3"].run(f"{BUCKET}zetcd init --restore recovery.secret")
    assert site["vault"].run(f"{shop('node3')} get /shop/last --print-value-only") == "returned\n"
    site["vault"].run(f"{shop('node3')} put /shop/last restored")


def test_a_person_gets_access(site):
    site.type(each._replace(where="node3") for each in page_chapters("setup.md")["A person"])
    assert "root" in site["node3"].run("zetcdctl user get ann")
