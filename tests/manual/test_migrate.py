"""Tests the manual's live migration from etcd, remote standby, return to etcd and disaster recovery."""

from __future__ import annotations

from pathlib import Path

import pytest

from bench.peers.build import BuildUnavailable, build_program
from tests.integration.standby.scene import PASSING
from tests.manual.blocks import Block, page_chapters, standby_chapters
from tests.manual.machines import HOME, Machine
from tests.manual.terminal import MEMBERS, ROOT, send_wheel, type_block

pytestmark = [pytest.mark.integration, pytest.mark.cutovers, pytest.mark.timeout(2400)]

_START_ETCD = """
useradd --system etcd || true
install -d -o etcd /var/lib/etcd
chown -R etcd /etc/etcd
chmod a+r /etc/etcd/*.crt
mkdir -p /run/systemd/system
cat >/etc/default/etcd <<END
ETCD_NAME=$(hostname -s)
ETCD_DATA_DIR=/var/lib/etcd
ETCD_LISTEN_CLIENT_URLS=https://0.0.0.0:2379
ETCD_ADVERTISE_CLIENT_URLS=https://$(hostname -s):2379
ETCD_LISTEN_PEER_URLS=https://0.0.0.0:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS=https://$(hostname -s):2380
ETCD_INITIAL_CLUSTER=node1=https://node1:2380,node2=https://node2:2380,node3=https://node3:2380
ETCD_BCRYPT_COST=4
ETCD_QUOTA_BACKEND_BYTES=1000000000
ETCD_CERT_FILE=/etc/etcd/server.crt
ETCD_KEY_FILE=/etc/etcd/server.key
ETCD_TRUSTED_CA_FILE=/etc/etcd/ca.crt
ETCD_CLIENT_CERT_AUTH=true
ETCD_PEER_CERT_FILE=/etc/etcd/peer.crt
ETCD_PEER_KEY_FILE=/etc/etcd/peer.key
ETCD_PEER_TRUSTED_CA_FILE=/etc/etcd/peer-ca.crt
ETCD_PEER_CLIENT_CERT_AUTH=true
END
printf '%s\\n' [Service] Type=notify User=etcd EnvironmentFile=/etc/default/etcd ExecStart=/usr/local/bin/etcd \\
  >/etc/systemd/system/etcd.service
systemctl start etcd
"""
_FIVE_COMMANDS = ("Prepare the standby", "Put zetcd in front of etcd", "Cut over")
_FIRST_COMMAND = "$ zetcd standby prepare\n"
_ABANDON = """
systemctl disable --now zetcd zetcd-standby
sed -i s/127.0.0.1:12379/0.0.0.0:2379/ /etc/default/etcd
systemctl restart etcd
"""
_CREDENTIALS = """
echo export ETCDCTL_CACERT=/etc/etcd/ca.crt ETCDCTL_CERT=/etc/etcd/client.crt ETCDCTL_KEY=/etc/etcd/client.key \\
  >/etc/profile.d/etcd.sh
"""


def have_an_etcd(cluster: dict[str, Machine], directory: Path) -> None:
    """Install zetcd, and run etcd with TLS and users on the members' machines."""
    try:
        programs = {name: build_program(name) for name in ("etcd", "etcdctl", "etcdutl")}
    except BuildUnavailable as error:
        pytest.skip(str(error))
    send_wheel(cluster, ROOT, directory)
    first = cluster["node1"]
    for machine in cluster.values():
        machine.copy(ROOT / "deploy", f"{HOME}/deploy")
        for name, path in programs.items():
            machine.copy(Path(path), f"/usr/local/bin/{name}")
    type_block(cluster, *page_chapters("own-authority.md")["Install"])
    first.run(f"mkdir made; cd made; ../deploy/make-certificates client {' '.join(cluster)}")
    first.run(f"cd made; ../deploy/make-certificates --peer {' '.join(cluster)}")
    for name, machine in cluster.items():
        files = {"ca.crt": "ca.crt", "peer-ca.crt": "peer-ca.crt"}
        for end in ("crt", "key"):
            files |= {f"client.{end}": f"client.{end}", f"{name}.{end}": f"server.{end}"}
            files[f"{name}.peer.{end}"] = f"peer.{end}"
        for made, installed in files.items():
            machine.copy(first.path(f"{HOME}/made/{made}"), f"/etc/etcd/{installed}")
            if name not in MEMBERS:
                machine.copy(first.path(f"{HOME}/made/{made}"), f"/etc/zetcd/{made}")
        machine.run(f"{_CREDENTIALS}\nchgrp -R zetcd /etc/zetcd; chmod -R g+r /etc/zetcd")
    type_block(cluster, Block("every", _START_ETCD))
    etcdctl = "etcdctl --endpoints https://node1:2379 --command-timeout 60s"
    first.run(f"{etcdctl} user add root:change-me; {etcdctl} auth enable")
    type_block(
        cluster,
        Block("everywhere", "echo export ETCDCTL_USER=root:change-me >>/etc/profile.d/etcd.sh"),
    )


def type_patiently(cluster: dict[str, Machine], block: Block) -> None:
    for left in reversed(range(20)):
        try:
            type_block(cluster, block)
        except AssertionError as error:
            is_passing = "standby cutover" in block.script and any(
                each in str(error) for each in PASSING
            )
            if not (left and is_passing):
                raise
        else:
            return


def type_what_was_printed(
    cluster: dict[str, Machine], block: Block, printed: dict[str, str]
) -> None:
    """Run one migration step, asserting that zetcd has printed each of its commands on that machine."""
    for name in MEMBERS:
        for line in block.script.splitlines():
            assert f"$ {line}\n" in printed[name]
        if "standby prepare" in block.script:
            printed[name] = cluster[name].run(block.script)
            print(printed[name])
    if "standby prepare" not in block.script:
        type_patiently(cluster, block)


def abandon_and_start_again(cluster: dict[str, Machine], printed: dict[str, str]) -> None:
    type_block(cluster, Block("each", _ABANDON))
    type_block(cluster, Block("every", "rm -r /var/lib/zetcd/data"))
    printed |= dict.fromkeys(MEMBERS, _FIRST_COMMAND)
    for title in _FIVE_COMMANDS[:2]:
        type_what_was_printed(cluster, *standby_chapters()[title], printed)


def test_a_running_etcd_is_replaced_and_comes_back(
    cluster: dict[str, Machine], tmp_path: Path
) -> None:
    have_an_etcd(cluster, tmp_path)
    written, printed = [], dict.fromkeys(MEMBERS, _FIRST_COMMAND)

    def etcdctl(at: str, words: str) -> str:
        return cluster[at].run(
            f"etcdctl --endpoints https://{at}:2379 --command-timeout 60s {words}"
        )

    for title, blocks in standby_chapters().items():
        print(title)
        for block in blocks:
            if title in _FIVE_COMMANDS:
                type_what_was_printed(cluster, block, printed)
            else:
                type_patiently(cluster, block)
        if title == "Put zetcd in front of etcd":
            abandon_and_start_again(cluster, printed)
        if title == "After a disaster":
            # This value was written to etcd, which the standby does not replicate.
            written.remove("Go back to etcd")
        at = "node4" if title == "After a disaster" else "node1"
        written.append(title)
        etcdctl(at, f"put /{len(written)} '{title}'")
        assert etcdctl(at, "get --prefix / --print-value-only").splitlines() == written
        if title == "Go back to etcd":
            # Typing the commands again must not replace the files of the running etcd.
            cluster["node1"].run(f"if {blocks[-1].script.strip()}; then exit 1; fi")
        if title == "Planned switchover":
            copy = f"etcdctl --endpoints https://node4:2379 get /{len(written)} --consistency s"
            cluster["node4"].run(f'until [ -n "$({copy})" ]; do sleep 0.1; done')
