"""Runs the unmodified etcd roles of Kubespray and Pigsty on simulated machines, with Ansible on the first one."""

from __future__ import annotations

import json
from pathlib import Path

from bench.peers.build import build_program
from tests.manual.machines import HOME
from tests.manual.procedures import ADDRESSES, Deployment

ANSIBLE = ("ansible==11.13.0", "jmespath", "netaddr")
_CONNECTION = {
    "ansible_become": False,
    "ansible_ssh_executable": "/usr/local/bin/ssh",
    "ansible_ssh_transfer_method": "piped",
    "ansible_python_interpreter": "/usr/bin/python3",
}
#: Unpacks only the collections that the roles use, because the whole package takes minutes to install.
#: This release of Ansible does not support the newest Python, so it runs on the system's.
_INSTALL = """
python3 -m venv ansible
ansible/bin/pip install -q --no-compile --no-index --find-links wheels ansible-core jmespath netaddr
unzip -q wheels/ansible-*.whl 'ansible_collections/'{ansible,community/crypto,community/general}'/*' \
  -d ansible/lib/python3*/site-packages
"""
#: Packs the programs like a release of etcd, and unpacks them where an earlier play of Kubespray would.
_RELEASE = """
release=etcd-v{version}-linux-$(dpkg --print-architecture)
mkdir -p /srv/releases/$release
cp programs/* /srv/releases/$release
tar -cf /srv/etcd.tar --mtime @0 --sort name -C /srv/releases $release
sha256sum /srv/etcd.tar
"""


class Playbooks:
    """A checkout of a project's roles, and an inventory of newly booted machines."""

    def __init__(self, site: Deployment, checkout: Path, wheels: Path) -> None:
        self.site, self.hosts, self.variables = site, {}, dict(_CONNECTION)
        programs = {"etcd": "etcd3.6", "etcdctl": "etcdctl", "etcdutl": "etcdutl"}
        for machine in map(site.boot, site.names):
            machine.copy(Path(__file__).with_name("ssh.py"), "/usr/local/bin/ssh")
            machine.run(f"rm -f /opt/zetcd/{machine.name}.ssh; setsid ssh >/dev/null 2>&1 &")
            for name, program in programs.items():
                machine.copy(Path(build_program(program)), f"{HOME}/programs/{name}")
        site.first.copy(checkout / "roles", f"{HOME}/roles")
        site.first.copy(wheels, f"{HOME}/wheels")
        site.first.run(_INSTALL)

    def play(self, roles: list, flags: str = "", **keywords: object) -> tuple[int | None, str]:
        """Run roles on all machines, and return Ansible's exit code and output."""
        groups = {"etcd": {"hosts": self.hosts, "vars": self.variables}}
        groups |= {each: {"hosts": {}} for each in ("kube_control_plane", "k8s_cluster")}
        play = {"hosts": "etcd", "gather_subset": ["min"], "roles": roles, **keywords}
        self.site.first.path(f"{HOME}/inventory.json").write_text(json.dumps(groups))
        self.site.first.path(f"{HOME}/play.json").write_text(json.dumps([play]))
        variables = "LC_ALL=C.UTF-8 ANSIBLE_PIPELINING=1 ANSIBLE_DISPLAY_SKIPPED_HOSTS=0"
        command = f"{variables} ansible/bin/ansible-playbook -i inventory.json play.json {flags}"
        return self.site.first.type(f"{command} 2>&1 | tee play.log", 1200)


class Kubespray(Playbooks):
    etcdctl = "etcdctl.sh --command-timeout 60s"

    def __init__(self, site: Deployment, checkout: Path, wheels: Path) -> None:
        super().__init__(site, checkout, wheels)
        self.hosts = {name: {"ip": ADDRESSES[name]} for name in site.names}
        self.publish_release()

    def publish_release(self) -> None:
        version = self.site.first.run("programs/etcd --version").split()[2]
        for machine in self.site.machines.values():
            digest = machine.run(_RELEASE.format(version=version)).split()[0]
        self.variables |= {
            "etcd_version": version,
            "etcd_download_url": "file:///srv/etcd.tar",
            "etcd_binary_checksum": f"sha256:{digest}",
            "local_release_dir": "/srv/releases",
            "unsafe_show_logs": True,
            "is_fedora_coreos": False,
            "etcd_cluster_setup": True,
            "etcd_events_cluster_setup": False,
        }

    def run(self, role: str = "etcd") -> str:
        code, said = self.play(["kubespray_defaults", "network_facts", role])
        assert code == 0, said[-5000:]
        return said

    def recover_quorum(self) -> tuple[int | None, str]:
        role = {"name": "recover_control_plane/etcd", "tasks_from": "recover_lost_quorum"}
        task = {"import_role": role, "when": "inventory_hostname == 'node1'"}
        return self.play(["kubespray_defaults", "network_facts"], tasks=[task])


class Pigsty(Playbooks):
    etcdctl = "etcdctl --dial-timeout 60s --command-timeout 60s"

    def __init__(self, site: Deployment, checkout: Path, wheels: Path) -> None:
        super().__init__(site, checkout, wheels)
        for name, machine in site.machines.items():
            self.hosts[ADDRESSES[name]] = {"ansible_host": name, "etcd_seq": name[-1]}
            # The machines cannot reach Pigsty's repository, so this replaces its package.
            machine.run("id etcd || useradd --system etcd; cp programs/* /usr/bin/")
        code, said = self.play(["ca"], hosts="localhost")
        assert code == 0, said[-5000:]

    def run(self) -> None:
        code, said = self.play(["etcd"], "--skip-tags etcd_install")
        assert code == 0, said[-5000:]
