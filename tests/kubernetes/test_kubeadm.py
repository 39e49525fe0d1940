"""docs/kubeadm.md, typed on control planes. A client writes through the apiservers all the while."""

import base64
import json
import shlex
import time
from operator import methodcaller

import pytest
import yaml

from bench.peers.build import BuildUnavailable, build_program
from tests.kubernetes.rig.cluster import ETCD, ZETCD
from tests.kubernetes.rig.images import REGISTRY
from tests.kubernetes.rig.network import address_of
from tests.kubernetes.rig.programs import PROJECT, all_at_once
from tests.kubernetes.rig.waiting import until
from tests.kubernetes.rig.writer import Writer
from tests.manual.blocks import DOCS, chapters

pytestmark = pytest.mark.kubernetes

PAGE = chapters((DOCS / "kubeadm.md").read_text())
#: The machines have no ssh, but see each other's /var/lib below /rig.
_PRELUDE = """export KUBECONFIG=/etc/kubernetes/admin.conf
scp() { cp "$1" "/rig/${2%%:*}/lib/${2#*:/var/lib/}"; }
"""


def image_of(etcd):
    return f"{REGISTRY}/etcd:{etcd['local']['imageTag']}"


def status_at(machine):
    (block,) = PAGE["A new control plane"]
    return machine.run("bash", "-c", _PRELUDE + block.script, check=False).stdout


def test_a_new_control_plane_runs_on_zetcd_and_is_archived(rig, namespace):
    """The rig itself is one."""
    control = rig.machine("control1")
    assert "Writes" in until(lambda: status_at(control), "the status")
    manifest = "/etc/kubernetes/manifests/etcd-backup.yaml"
    control.run("mkdir", "-p", "/var/backups/zetcd")
    control.write(manifest, (PROJECT / "deploy/kubeadm-backup.yaml").read_text())
    key = f"/registry/namespaces/{namespace.name}"
    log = ("-n", "kube-system", "exec", "etcd-backup-control1", "--", "zetcd", "backup", "get")
    try:
        until(
            lambda: key in rig.kubectl(*log, "/backups", key, check=False, errors="replace"),
            "the archive",
            interval=10,
        )
    finally:
        control.run("rm", manifest)


@pytest.fixture
def on_etcd(new_rig):
    """Return a rig of its own, whose control plane has two nodes and runs on etcd."""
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


def move(rig, names, old, new):
    """Type the chapters of the move. A shell keeps what "Prepare" defines, so that is typed before each step."""
    members = ",".join(f"{name}=https://{address_of(name)}:2380" for name in names)
    variables = {
        "OLD": image_of(old),
        "NEW": image_of(new),
        "MEMBERS": members,
        "OTHERS": " ".join(names[1:]),
    }
    shell = _PRELUDE + "".join(
        f"{name}={shlex.quote(value)}\n" for name, value in variables.items()
    )
    (prepare,) = PAGE["Prepare"]
    definitions = [
        line for line in prepare.script.splitlines() if not line.startswith(("mkdir", "grep"))
    ]
    for block in (prepare, *PAGE["Move"], *PAGE["Finish"]):
        script = "\n".join((shell, *definitions, block.script))
        machines = map(rig.machine, names if block.where == "every" else names[:1])
        began = time.monotonic()
        all_at_once(methodcaller("run", "timeout", "900", "bash", "-ec", script), machines)
        print(f"{time.monotonic() - began:4.0f} s  {block.script[:60]!r}")
    tell_kubeadm(rig, new)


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


def test_a_control_plane_moves_from_etcd_gains_a_node_and_moves_back(on_etcd, tmp_path):
    rig, names = on_etcd, ["control1", "control2", "control3"]
    apiservers = [f"https://{address_of(name)}:6443" for name in names]
    client = Writer(
        rig, tmp_path, apiservers[:2], admin_files(rig, tmp_path), program="apiserver_client"
    )

    def measured_move(machines, old, new):
        client.await_writes()
        began = time.time()
        move(rig, machines, old, new)
        client.await_writes()
        print(f"to {image_of(new)}: no write for {client.longest_pause(began):.0f} s")
        assert [is_zetcd(rig.machine(name)) for name in machines] == [new == ZETCD] * len(machines)

    try:
        measured_move(names[:2], ETCD, ZETCD)
        rig.join_control_plane("control3")
        assert is_zetcd(rig.machine("control3"))
        until(
            lambda: "All 3 voting members are ok" in status_at(rig.machine("control3")),
            "three voters",
            interval=5,
        )
        measured_move(names, ZETCD, ETCD)
        client.check(apiservers)
    finally:
        client.stop()
