"""Runs the commands in docs/kubeadm.md on control planes while a client writes through the apiservers."""

import base64
import json
import os
import re
import shlex
import shutil
import time
from contextlib import contextmanager
from operator import methodcaller

import pytest
import yaml

from bench.peers.build import BuildUnavailable, build_program
from tests.compatibility.record import PREVIOUS_RELEASE
from tests.kubernetes.rig.cluster import ETCD, SOCKETS_PATCH, ZETCD, Rig, with_tag
from tests.kubernetes.rig.images import KUBEADM_TAG, REGISTRY
from tests.kubernetes.rig.network import address_of
from tests.kubernetes.rig.programs import PROJECT, all_at_once
from tests.kubernetes.rig.waiting import until
from tests.kubernetes.rig.writer import Writer
from tests.manual.blocks import DOCS, chapters
from zetcd import __version__

pytestmark = pytest.mark.kubernetes

PAGE = chapters((DOCS / "kubeadm.md").read_text())
#: The machines do not have ssh, but they can access each other's /var/lib under /rig.
_PRELUDE = """export KUBECONFIG=/etc/kubernetes/admin.conf
scp() { local to=${!#}; cp "${@:1:$#-1}" "/rig/${to%%:*}/lib/${to#*:/var/lib/}"; }
"""
#: The same image under a later tag.
_UPGRADED = with_tag(f"{KUBEADM_TAG}.1")


def image_of(etcd):
    return f"{REGISTRY}/etcd:{etcd['local']['imageTag']}"


def status_at(machine):
    (block,) = PAGE["A new control plane"]
    return machine.run("bash", "-c", _PRELUDE + block.script, check=False).stdout


@contextmanager
def archiving(rig):
    """Run the backup pod on the first node, and yield a function that waits until a key is archived."""
    control, manifest = rig.machine("control1"), "/etc/kubernetes/manifests/etcd-backup.yaml"
    control.run("mkdir", "-p", "/var/backups/zetcd")
    control.write(manifest, (PROJECT / "deploy/kubeadm-backup.yaml").read_text())
    get = ("zetcd", "backup", "get", control.disk / "upper/var/backups/zetcd")

    def await_key(key):
        options = {"check": False, "errors": "replace"}
        until(lambda: key in rig.run(*get, key, **options).stdout, "the archive", interval=3)

    try:
        yield await_key
    finally:
        control.run("rm", manifest)


def test_a_new_control_plane_runs_on_zetcd_and_is_archived(rig, namespace):
    """The rig's own control plane serves as the new control plane for this test."""
    assert "Writes" in until(lambda: status_at(rig.machine("control1")), "the status")
    with archiving(rig) as await_key:
        await_key(f"/registry/namespaces/{namespace.name}")


@pytest.fixture
def alone(new_rig):
    """Yield a separate rig that consists of one control plane node."""
    rig = new_rig("kubeadm")
    try:
        rig.start(nodes=())
        yield rig
    finally:
        rig.remove()


def await_large_store(machine, *, is_in_memory):
    """Wait until the store is larger than a container's whole /dev/shm, and is in the expected place."""

    def is_there():
        text = machine.run("curl", "-sf", "http://127.0.0.1:2381/metrics", check=False).stdout
        found = dict(each.rsplit(" ", 1) for each in text.splitlines() if " " in each)
        size = float(found.get("etcd_mvcc_db_total_size_in_bytes", 0))
        return size > 64 << 20 and float(found["zetcd_store_in_memory"]) == is_in_memory

    until(is_there, f"a large store with {is_in_memory=}", interval=2)
    print(f"a large store with {is_in_memory=}", flush=True)


def test_the_patch_keeps_a_large_store_in_memory(alone):
    control, path = alone.machine("control1"), "/api/v1/namespaces/default/configmaps"
    data = {"random": base64.b64encode(os.urandom(1_000_000)).decode()}
    body = json.dumps({"metadata": {"generateName": "large-"}, "binaryData": data})
    for _ in range(80):
        created = until(
            lambda: alone.kubectl("create", "--raw", path, "-f-", stdin=body, check=False),
            "a new ConfigMap",
        )
    await_large_store(control, is_in_memory=True)

    (block,) = PAGE["Upgrade"]
    forgotten = block._replace(script=block.script.replace("--patches", "#"))
    shells = Shells(alone, ["control1"], ZETCD, ZETCD)
    shells.type(forgotten)
    await_large_store(control, is_in_memory=False)
    until(lambda: "kubeadm" in status_at(control), "the advice to apply the patch", interval=5)

    shells.type(block)
    await_large_store(control, is_in_memory=True)
    name = json.loads(created)["metadata"]["name"]
    assert json.loads(alone.kubectl("get", "--raw", f"{path}/{name}"))["binaryData"] == data


def sockets_in_data_directory(machine):
    return machine.run("find", "/var/lib/etcd", "-type", "s").stdout.split()


def test_the_patch_keeps_sockets_out_of_the_backup_and_the_archiver_follows(alone):
    control, (block,) = alone.machine("control1"), PAGE["Upgrade"]
    shells = Shells(alone, ["control1"], ZETCD, ZETCD)
    plain = block.script.partition("\n")[2]

    def check(name, *, has_sockets):
        assert bool(sockets_in_data_directory(control)) == has_sockets
        troubleshoot(control, "run zetcd status --data-dir /var/lib/etcd")
        status = (
            "exec",
            "--namespace=kube-system",
            "etcd-backup-control1",
            "--",
            "zetcd",
            "status",
        )
        until(lambda: alone.kubectl(*status, "--data-dir=/var/lib/etcd", check=False), "the member")
        until(lambda: alone.kubectl("create", "configmap", name, check=False), "a write")
        await_key(f"/registry/configmaps/default/{name}")

    with archiving(alone) as await_key:
        check("patched", has_sockets=False)
        shells.type(block._replace(script=plain.replace("--patches", "#")))
        check("forgotten", has_sockets=True)
        shells.type(block)
        check("patched-again", has_sockets=False)


def troubleshoot(machine, script):
    """Run a script in the shell that the "Troubleshooting" section prepares, and return the output."""
    (block,) = PAGE["Troubleshooting"]
    lines = f"{_PRELUDE}{block.script}set -e\n{script}"
    return machine.run("timeout", "900", "bash", "-c", lines).stdout


def await_status(machine, text):
    until(lambda: text in troubleshoot(machine, ""), f"{text!r} in the status", interval=3)


def recover_alone(rig, machine):
    """Follow "Lost quorum", and wait until the apiserver serves the old data at a higher revision."""
    stop, start = PAGE["Lost quorum"]
    # The exit code is 1 if the plan needs a choice.
    plan = troubleshoot(machine, f"{stop.script.rstrip()} || true")
    for choice in re.findall(r"(?m)^    (zetcd recover .* --keep .*)$", plan):
        plan = troubleshoot(machine, f"run {choice}")
    (force,) = re.findall(r"(?m)^    (zetcdutl .*)$", plan)
    troubleshoot(machine, f"run {force}\n{start.script}")
    touch = ("annotate", "configmap", "before", "recovered=yes", "--output=json")
    found = json.loads(until(lambda: rig.kubectl(*touch, check=False), "a write", interval=3))
    assert int(found["metadata"]["resourceVersion"]) > 1_000_000_000


def served_certificate(machine):
    pki = "/etc/kubernetes/pki/etcd"
    login = f"--cacert {pki}/ca.crt --cert {pki}/server.crt --key {pki}/server.key".split()
    return machine.run("curl", "-sf", *login, "-w%{certs}", "https://127.0.0.1:2379/version").stdout


def test_a_control_plane_loses_a_node_and_then_its_quorum_and_renews_its_certificates(alone):
    first, second, third = (alone.machine(f"control{each}") for each in (1, 2, 3))
    for each in (second, third):
        alone.join_control_plane(each.name)
    await_status(first, "All 3 voting members are ok")

    third.halt()
    troubleshoot(first, f"LOST={third.name}\n{PAGE['Replace a lost node'][0].script}")
    await_status(first, "Both voting members are ok")
    alone.kubectl("create", "configmap", "before")

    second.halt()
    await_status(first, "Lost quorum")
    recover_alone(alone, first)
    alone.kubectl("delete", "node", second.name)
    shutil.rmtree(third.disk)
    alone.join_control_plane(third.name)
    await_status(third, "Both voting members are ok")

    old = served_certificate(first)
    troubleshoot(first, PAGE["Expired certificates"][0].script)
    until(lambda: served_certificate(first) != old, "the new certificate")


@pytest.fixture
def on_etcd(new_rig):
    """Yield a separate rig with a two-node control plane that runs on etcd."""
    try:
        programs = {each: build_program(each) for each in ("etcd", "etcdctl", "etcdutl")}
    except BuildUnavailable as error:
        pytest.skip(str(error))
    rig = new_rig("kubeadm")
    try:
        rig.start(etcd=programs, nodes=())
        rig.join_control_plane("control2")
        yield rig
    finally:
        rig.remove()


class Shells:
    """Simulates a shell session on each control plane node.

    A real session would retain the definitions from the "Prepare" section, so they are repeated before each block.
    """

    def __init__(self, rig, names, old, new):
        self._machines = list(map(rig.machine, names))
        variables = {
            "OLD": image_of(old),
            "NEW": image_of(new),
            "MEMBERS": ",".join(f"{name}=https://{address_of(name)}:2380" for name in names),
            "OTHERS": " ".join(names[1:]),
        }
        (prepare,) = PAGE["Prepare"]
        self._lines = [
            _PRELUDE,
            *(f"{name}={shlex.quote(value)}" for name, value in variables.items()),
            *(e for e in prepare.script.splitlines() if not e.startswith(("mkdir", "grep"))),
        ]

    def type(self, *blocks):
        for block in blocks:
            script = "\n".join((*self._lines, block.script))
            run = methodcaller("run", "timeout", "900", "bash", "-ec", script)
            began = time.monotonic()
            if block.where == "every":
                all_at_once(run, self._machines)
            else:
                list(map(run, self._machines if block.where == "each" else self._machines[:1]))
            print(f"{time.monotonic() - began:4.0f} s  {block.script[:60]!r}")


def move(rig, names, old, new):
    Shells(rig, names, old, new).type(*PAGE["Prepare"], *PAGE["Move"], *PAGE["Finish"])
    tell_kubeadm(rig, new)


def restore(rig, names, client):
    """Wait until the last acknowledged write is archived, and then restore the archive's latest state."""
    shells, (stop, _, *start) = Shells(rig, names, ZETCD, ZETCD), PAGE["Move"]
    with archiving(rig) as await_key:
        shells.type(*PAGE["Prepare"], stop)
        await_key(f"/registry/configmaps/default/{client.acknowledged[-1].key}")
    shells.type(*PAGE["Restore"], *start, *PAGE["Finish"])
    client.await_writes()
    assert client.acknowledged[-1].revision > 1_000_000_000


def upgrade(rig, names):
    for name in names:
        tag = ("ctr", "-n", "k8s.io", "images", "tag", image_of(ZETCD), image_of(_UPGRADED))
        rig.machine(name).run(*tag)
    change_image(rig, names, _UPGRADED)


def change_image(rig, names, etcd):
    tell_kubeadm(rig, etcd)
    Shells(rig, names, ZETCD, etcd).type(*PAGE["Upgrade"])
    pods = rig.list("pods", "--namespace=kube-system", "--selector=component=etcd")
    assert [e["spec"]["containers"][0]["image"] for e in pods] == [image_of(etcd)] * len(names)


def roll_back(rig, names, release):
    tell_kubeadm(rig, with_tag(KUBEADM_TAG.replace(__version__, release)))
    (block,) = PAGE["Roll back"]
    Shells(rig, names, ZETCD, ZETCD).type(
        block._replace(script=f"RELEASE={release}\n{block.script}")
    )


def tell_kubeadm(rig, etcd):
    where = ("--namespace=kube-system", "configmap", "kubeadm-config")
    found = json.loads(rig.kubectl("get", *where, "--output=json"))["data"]["ClusterConfiguration"]
    configuration = yaml.safe_load(found)
    configuration["etcd"]["local"] |= etcd["local"]
    patch = {"data": {"ClusterConfiguration": yaml.safe_dump(configuration)}}
    rig.kubectl("patch", *where, "--patch", json.dumps(patch))


def admin_files(rig, directory):
    found = yaml.safe_load((rig.directory / "admin.conf").read_text())
    entries = found["clusters"][0]["cluster"] | found["users"][0]["user"]
    names = {
        "ca.crt": "certificate-authority",
        "tls.crt": "client-certificate",
        "tls.key": "client-key",
    }
    for file, entry in names.items():
        (directory / file).write_bytes(base64.b64decode(entries[f"{entry}-data"]))
    return directory


def is_zetcd(machine):
    return "zetcd_build_info" in machine.run("curl", "-sf", "http://127.0.0.1:2381/metrics").stdout


def test_a_control_plane_moves_from_etcd_grows_is_restored_and_upgraded_and_moves_back(
    on_etcd, tmp_path
):
    rig, names = on_etcd, ["control1", "control2", "control3"]
    apiservers = [f"https://{address_of(name)}:6443" for name in names]
    client = Writer(
        rig, tmp_path, apiservers[:2], admin_files(rig, tmp_path), program="apiserver_client"
    )

    def measured(event, procedure, *arguments):
        client.await_writes()
        began = time.time()
        procedure(rig, *arguments)
        client.await_writes()
        print(f"{event}: no write for {client.longest_pause(began):.0f} s")

    try:
        measured("to zetcd", move, names[:2], ETCD, ZETCD)
        measured("a third node", Rig.join_control_plane, "control3")
        assert all(is_zetcd(rig.machine(name)) for name in names)
        last = rig.machine("control3")
        until(lambda: "All 3 voting members are ok" in status_at(last), "three voters", interval=5)
        measured("restore", restore, names, client)
        measured("upgrade", upgrade, names)
        measured("back to etcd", move, names, _UPGRADED, ETCD)
        assert not any(is_zetcd(rig.machine(name)) for name in names)
        client.check(apiservers)
    finally:
        client.stop()


@pytest.fixture
def on_previous(new_rig, sources_of):
    """Yield a separate rig with a three-node control plane that the previous release has founded."""
    rig = new_rig("kubeadm")
    try:
        rig.start(earlier=(PREVIOUS_RELEASE, sources_of(PREVIOUS_RELEASE)), nodes=())
        rig.join_control_plane("control2")
        rig.join_control_plane("control3")
        yield rig
    finally:
        rig.remove()


def release_at(machine):
    metrics = machine.run("curl", "-sf", "http://127.0.0.1:2381/metrics").stdout
    return re.search(r'^zetcd_build_info.*[{,]version="(.*?)"', metrics, re.MULTILINE)[1]


def test_a_control_plane_and_its_members_go_up_and_back(on_previous, tmp_path):
    rig, names = on_previous, ["control1", "control2", "control3"]
    machines = list(map(rig.machine, names))
    apiservers = [f"https://{address_of(name)}:6443" for name in names]
    assert {release_at(each) for each in machines} == {PREVIOUS_RELEASE}
    assert all(map(sockets_in_data_directory, machines))
    files = admin_files(rig, tmp_path)
    client = Writer(rig, tmp_path, apiservers, files, program="apiserver_client")
    try:
        with archiving(rig) as await_key:
            Shells(rig, names, ZETCD, ZETCD).type(*PAGE[SOCKETS_PATCH])
            for release in (__version__, PREVIOUS_RELEASE, __version__):
                client.await_writes()
                began = time.time()
                if release == __version__:
                    change_image(rig, names, ZETCD)
                else:
                    roll_back(rig, names, release)
                client.await_writes()
                print(f"to {release}: no write for {client.longest_pause(began):.0f} s")
                assert {release_at(each) for each in machines} == {release}
                assert not any(map(sockets_in_data_directory, machines))
                await_key(f"/registry/configmaps/default/{client.acknowledged[-1].key}")
        client.check(apiservers)
    finally:
        client.stop()
