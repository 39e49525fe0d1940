"""Follows docs/setup.md on three systemd machines, simulating two years and the loss of every machine.

The tests form a single scenario and must run in order. Run them with `make suite NAME=test-setup`.
"""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.integration.cluster import wait_until
from tests.manual import setup_guide
from tests.manual.blocks import edited, page_chapters
from tests.manual.machines import HOME, deliver
from tests.manual.procedures import PROFILE, bucket
from tests.manual.setup_guide import CHAPTERS, set_clock
from tests.manual.terminal import MEMBERS, advice

pytestmark = [pytest.mark.integration, pytest.mark.systemd, pytest.mark.timeout(1200)]

SHOP = "zetcdctl --endpoints https://node1:2379,https://node2:2379,https://node3:2379"
SHOP += " --cacert shop/ca.crt --cert shop/client.crt --key shop/client.key --command-timeout 30s"


site = setup_guide.site


def test_init_after_a_dry_run_and_after_kills(site):
    first, init = site["node1"], "zetcd init --archive s3://backups/zetcd"
    assert "would run systemctl start" in first.run(f"{bucket('one')}{init} --dry-run")
    first.run("test ! -e /etc/zetcd && ! id zetcd")
    for step in (
        "recovery.secret",
        "peer.crt",
        "initialize the data",
        "run chown",
        "systemctl enable",
    ):
        kill = f"coproc {{ exec {init}; }}; grep -qm1 '{step}' <&$COPROC; kill -9 $COPROC_PID; wait"
        first.type(bucket("one") + kill)
    site.type(CHAPTERS["Start the cluster"][:1], bucket("one"))


@pytest.mark.parametrize(
    ("name", "fault", "undo", "cause"),
    [
        ("node2", "ip rule add dport 2379 prohibit", "ip rule del prohibit", "port 2379 is open"),
        ("node2", "ip rule add dport 2380 prohibit", "ip rule del prohibit", "cannot reach node1"),
        ("node1", "sed -i s/node2/x2/ /etc/hosts", "sed -i s/x2/node2/ /etc/hosts", "node1 cannot"),
    ],
)
def test_a_network_fault_is_named_and_changes_nothing(site, name, fault, undo, cause):
    before = site.members()
    site[name].run(fault)
    code, said = site["node2"].type("zetcd join join.secret")
    site[name].run(undo)
    assert (code, cause in said) == (11, True), said
    assert site.members() == before
    assert not site["node2"].path("/etc/zetcd").exists()


def test_two_machines_join_at_once_after_kills(site):
    for step in ("check that the existing members", "server.key", "promote node2"):
        join = "coproc { exec zetcd join join.secret; }"
        site["node2"].type(f"{join}; grep -qm1 '{step}' <&$COPROC; kill -9 $COPROC_PID; wait")
    _, join, *rest = CHAPTERS["Start the cluster"]
    with ThreadPoolExecutor() as pool:
        print(*pool.map(lambda name: site[name].run(join.script), MEMBERS[1:]))
    site.type(rest)
    site.assert_healthy()


def test_the_members_user_reads_no_signing_key(site):
    for name in MEMBERS:
        find = "setpriv --reuid zetcd --regid zetcd --clear-groups find /etc/zetcd ! -readable"
        hidden = {Path(each).name for each in site[name].run(find).split()}
        assert hidden == {"join.secret", "archive.env", "root.crt", "root.key", "root.env"}
        site[name].run("! grep -rs AGE-SECRET /etc/zetcd /etc/systemd/system")
        site[name].run("! grep -rs hello /var/lib/zetcd /run/zetcd /dev/shm")


def test_an_application_connects_with_both_protocols(site):
    site.type(CHAPTERS["Give an application access"], PROFILE)
    assert "permission denied" in site["node1"].type(f"{SHOP} get greeting")[1]


def test_the_first_member_refills_after_the_loss_of_its_data(site):
    site["node1"].run("systemctl stop zetcd; rm -r /var/lib/zetcd/data; systemctl start zetcd")
    site.assert_healthy()


def test_the_machines_return_after_two_years(site):
    site.days_ahead = 730
    for name in MEMBERS:
        site[name].run("systemctl stop zetcd zetcd-archive")
        set_clock(site[name], site.days_ahead)
        site[name].run("! openssl x509 -checkend 0 -in /etc/zetcd/peer.crt")
    for name in MEMBERS:
        site[name].run("systemctl start --no-block multi-user.target")
    site.assert_healthy()
    site.type(CHAPTERS["Renewal of certificates"])
    site.type(CHAPTERS["Give an application access"][::2])
    site["node1"].run(f"{SHOP} get /shop/open")


def test_a_lost_machine_is_replaced(site):
    site["node1"].copy(site["node3"].path("/etc/zetcd"), f"{HOME}/old")
    site.new_machine("node3")
    # The new machine can be up before the others have noticed the loss.
    advice(site["node1"], "member-missing", "zetcd join join.secret --replace node3")
    _move_aside, *replace = page_chapters("operations.md")["Replace a member"]
    site.type(edited(replace, "node4", "node3"))
    site.assert_healthy()


def test_keys_are_rotated_while_an_application_writes(site):
    first = site["node1"]
    # The application deploys a copy of its files, but not one that was made while grant replaced the key.
    key, certified = "pkey -pubout -in next/client.key", "x509 -pubkey -noout -in next/client.crt"
    deploy = "mkdir -p next live; cp shop/{ca.crt,client.crt,client.key} next/ 2>/dev/null || true"
    deploy += f'; if [ "$(openssl {key})" = "$(openssl {certified})" ]; then cp next/* live/; fi'
    put = f"{SHOP.replace('shop/', 'live/')} put /shop/n $((++n)) >/dev/null"
    writer = f"until [ -e stop ]; do {deploy}; {put}; done; echo $n"
    with ThreadPoolExecutor() as pool:
        writes = pool.submit(first.type, f"n=0; {writer}", 1000)
        try:
            site.type(CHAPTERS["Replace the authorities and keys"], bucket("two"))
        finally:
            first.run("touch stop")
    code, said = writes.result()
    assert code == 0, said
    assert said == first.run("zetcdctl get /shop/n --print-value-only")
    site.assert_healthy()
    old = "zetcdctl --endpoints https://node2:2379 --cacert /etc/zetcd/ca.crt"
    assert first.type(f"{old} --cert old/root.crt --key old/root.key get greeting")[0] != 0
    assert first.type(f"{old} --cert /etc/zetcd/root.crt --key old/root.key get greeting")[0] != 0
    site["node3"].run("grep secret-two /etc/zetcd/archive.env")


def test_all_machines_are_lost_and_restored(site):
    first, vault = site["node1"], site["vault"]
    first.copy(vault.path(f"{HOME}/recovery.secret"), f"{HOME}/recovery.secret")
    first.run(f"{SHOP} put /shop/last word")
    keys = "--identity <(cat recovery.secret)"
    first.run(f"{bucket('two')}zetcd backup prove s3://backups/zetcd --wait 2m {keys}")
    vault.copy(first.path(f"{HOME}/shop"), f"{HOME}/shop")
    for name in MEMBERS:
        site.new_machine(name)
    for each in ("recovery.secret", "shop"):
        site["node1"].copy(vault.path(f"{HOME}/{each}"), f"{HOME}/{each}")
    _move_aside, _copy_secret, *restore = page_chapters("backups.md")["Restore everything"]
    site.type(restore, bucket("three"))
    site.assert_healthy()
    assert site["node1"].run(f"{SHOP} get /shop/last --print-value-only") == "word\n"


def test_new_machines_join_the_survivor_of_a_lost_quorum(site):
    for name in MEMBERS[1:]:
        site.new_machine(name)
    site["node1"].run("""
set -a; . /etc/zetcd/root.env; set +a
systemctl stop zetcd
zetcdutl force-new-cluster --data-dir /var/lib/zetcd/data
systemctl start zetcd
for node in node2 node3; do scp /etc/zetcd/join.secret $node:; done""")
    deliver(site, site["node1"].path("/run"))
    site.type(CHAPTERS["Start the cluster"][1:2])
    site.assert_healthy()


def test_the_archive_is_repaired_and_moved(site):
    site.type(CHAPTERS["The archive"])
    site.type(CHAPTERS["Move the archive"], bucket("four"))
    site.assert_healthy()


def test_an_archive_in_a_directory_with_an_awkward_name(site):
    site.type(CHAPTERS["Without root or systemd"])
    vault, archive = site["vault"], "'/srv/a b$c%d'"
    vault.run(f"umask 077; mkdir {archive}; zetcd init --archive {archive}; zetcdctl put a b")
    mark = f"zetcd backup mark {archive} first --wait 1m"
    wait_until(lambda: vault.type(mark)[0] == 0, "the archive has the key")
