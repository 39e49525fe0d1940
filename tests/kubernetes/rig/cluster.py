"""Uses kubeadm to set up a Kubernetes cluster, backed by zetcd, on the rig's machines.

DIRECTORY/          downloads and build output, which are preserved between runs
DIRECTORY/NAME/     a running cluster's disks, logs and admin.conf; mounted at /rig on its machines
"""

import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

from bench.systems.namespaces import NetworkNamespace
from tests.kubernetes.rig import settings
from tests.kubernetes.rig.cgroups import CONTROLLERS, own_cgroups
from tests.kubernetes.rig.downloads import download, locked
from tests.kubernetes.rig.images import ETCD_TAG, KUBEADM_TAG, REGISTRY, RELEASE_NAME, Images
from tests.kubernetes.rig.machines import Machine
from tests.kubernetes.rig.network import address_of, plug_in
from tests.kubernetes.rig.programs import PROJECT, all_at_once, run
from tests.kubernetes.rig.volumes import provide_volumes
from tests.kubernetes.rig.waiting import SECONDS, until
from tests.manual.blocks import DOCS, chapters


def with_tag(tag):
    """Return the ``etcd`` section of the kubeadm configuration for one of the rig's images."""
    return {"local": {"imageRepository": REGISTRY, "imageTag": tag}}


NODES = ("node1", "node2", "node3")
ZETCD, ETCD = with_tag(KUBEADM_TAG), with_tag(ETCD_TAG)
MEMORY_PATCH, SOCKETS_PATCH = "Keep the store in memory", "Keep sockets out of the data directory"
_HOST_PROGRAMS = ("unshare", "nsenter", "setpriv", "ip", "apt-get", "dpkg", "micromamba")
#: Switches to the rig's DNS server, but only inside the program's own mount namespace.
_WITH_NAMES = 'mount --bind "$0" /etc/resolv.conf; exec "$@"'


def obstacle():
    """Return why the rig cannot run on this machine, or an empty string if it can."""
    if os.geteuid():
        return "the rig needs root"
    if missing := [each for each in _HOST_PROGRAMS if not shutil.which(each)]:
        return f"the rig needs {', '.join(missing)}"
    if missing := [each for each in CONTROLLERS if each not in own_cgroups()]:
        return f"the rig needs cgroup v1, with a hierarchy for each of {', '.join(missing)}"
    return ""


class Rig:
    def __init__(self, name="cluster"):
        self._downloads = Path(os.environ.get("ZETCD_RIG") or PROJECT / "build/rig").resolve()
        self.directory = self._downloads / name
        self.images = Images(self._downloads)
        self._machines = {}
        #: The images for a control plane node, each with the names under which it is imported.
        self._control_images = {}
        #: The chapters of kubeadm.md whose patches a new control plane node saves.
        self._patches = (MEMORY_PATCH, SOCKETS_PATCH)

    # --- lifecycle --------------------------------------------------------------------------------

    @property
    def is_kept(self):
        """Whether the rig keeps running after the process that started it exits."""
        return (self.directory / "kept").exists()

    def start(self, *, etcd=None, earlier=None, nodes=NODES, is_kept=False):
        """Start a control plane and ``nodes``. Always call `remove` afterward, even if startup fails.

        To use etcd as the store, pass ``etcd``, a mapping from etcd's program names to their paths.
        To use an earlier release, pass ``earlier``, which is its version and its source directory. Its nodes get no
        patch for the sockets.
        """
        download(self._downloads)
        self.remove()
        (self.directory / "shared").mkdir(parents=True)
        if is_kept:
            (self.directory / "kept").touch()
        servers = "search svc.cluster.local cluster.local\noptions ndots:5"
        (self.directory / "resolv.conf").write_text(f"nameserver {address_of('lan')}\n{servers}\n")
        self.images.directory.mkdir(exist_ok=True)
        self._build_control_images(etcd)
        store = ETCD if etcd else ZETCD
        if earlier:
            image = self.images.released_for_kubeadm(*earlier)
            self._control_images[image], self._patches = (), (MEMORY_PATCH,)
            store = with_tag(image.rpartition(":")[2])
        self._boot("lan")
        self._init(store)
        self.set_dns_seconds(1)
        self.machine("lan").start_service("coredns", "coredns", "-conf", "/rig/Corefile")
        self.machine("lan").start_service("proxy", *settings.KUBE_PROXY)
        self.join(*nodes)
        provide_volumes(self)

    def remove(self):
        """Kill all of the rig's processes and remove its cgroups and disks, leaving only the logs."""
        with locked(self.directory.with_suffix(".lock")):
            self._remove()

    def _remove(self):
        for file in self.directory.glob("*/cgroups.json"):
            self.machine(file.parent.name).halt()
        for each in self.directory.glob("*"):
            if each.is_dir():
                shutil.rmtree(each)
            elif each.suffix != ".log":
                each.unlink()

    def _init(self, etcd):
        control = self._boot_control("control1")
        configuration = settings.kubeadm_init(self.images.kubernetes_version(), etcd)
        control.write("/etc/kubeadm.yaml", configuration)
        print("rig: kubeadm init", flush=True)
        control.run("kubeadm", "init", "--config", "/etc/kubeadm.yaml")
        control.run("cp", "/etc/kubernetes/admin.conf", "/rig/")

    def _build_control_images(self, etcd):
        names = [self.images.pause(), *self.images.control_plane()]
        if etcd:
            names.append(self.images.etcd(etcd))
        variant = self.images.export(self.images.zetcd()[1])
        self._control_images = dict.fromkeys(names, ()) | {
            variant: [f"{REGISTRY}/etcd:{KUBEADM_TAG}"]
        }

    def _boot_control(self, name):
        machine = self._boot_node(name)
        for image, aliases in self._control_images.items():
            self._import(machine, image, *aliases)
        page = chapters((DOCS / "kubeadm.md").read_text())
        for title in self._patches:
            machine.run("bash", "-ec", page[title][0].script)
        return machine

    def join(self, *names):
        """Add the given nodes in parallel."""
        machines = [self._boot_node(name) for name in names]
        all_at_once(self._join, machines)

    def join_control_plane(self, name):
        """Add a control plane node with an apiserver and a store member, copying its keys manually."""
        machine = self._boot_control(name)
        keys = "{ca,front-proxy-ca,etcd/ca}.{crt,key} sa.{pub,key}"
        pack = f"cd /etc/kubernetes/pki; tar -cf /rig/keys.tar {keys}"
        self.machine("control1").run("bash", "-ec", pack)
        machine.run("tar", "-xf", "/rig/keys.tar", "--one-top-level=/etc/kubernetes/pki")
        self._join(machine)

    def _join(self, machine):
        self._import(machine, self.images.pause())
        machine.write("/etc/kubeadm.yaml", settings.kubeadm_join(machine.name))
        print(f"rig: kubeadm join on {machine.name}", flush=True)
        machine.run("kubeadm", "join", "--config", "/etc/kubeadm.yaml")
        machine.start_service("proxy", *settings.KUBE_PROXY)
        self.await_node(machine.name)

    # --- machines ---------------------------------------------------------------------------------

    def machine(self, name):
        if name not in self._machines:
            self._machines[name] = Machine(self._downloads, self.directory / name)
        return self._machines[name]

    def nodes(self):
        return [self.machine(name) for name in NODES if (self.directory / name).exists()]

    def restart_node(self, name):
        """Boot a halted node. The node registers itself again if it was deleted from Kubernetes."""
        self._boot_node(name).start_service("proxy", *settings.KUBE_PROXY)
        self.await_node(name)

    def await_node(self, name):
        ready = (
            "kubectl",
            "wait",
            "--for=condition=Ready",
            f"node/{name}",
            f"--timeout={SECONDS}s",
        )
        until(lambda: not self.run(*ready, check=False).returncode, f"{name} to be ready")

    def _boot(self, name):
        machine = self.machine(name)
        machine.halt()
        binds = {"/rig": (self.directory, "rw"), "/images": (self.images.directory, "ro")}
        machine.boot(binds, is_kept=self.is_kept)
        plug_in(machine, self.machine("lan"))
        return machine

    def _boot_node(self, name):
        machine = self._boot(name)
        machine.write("/etc/containerd/config.toml", settings.CONTAINERD)
        machine.write("/etc/cni/net.d/pods.conflist", settings.pod_network(name))
        machine.run("mkdir", "-p", "/etc/kubernetes/manifests")
        machine.start_service("containerd", "containerd")
        until(lambda: not machine.run("ctr", "version", check=False).returncode, "containerd")
        machine.start_service("kubelet", "sh", "-c", settings.KUBELET)
        return machine

    def set_dns_seconds(self, seconds):
        """Set how long DNS responses may be cached, in seconds. kubeadm's default is 30."""
        (self.directory / "Corefile").write_text(settings.corefile(seconds))
        # SIGUSR1 makes CoreDNS reload its configuration. pidof only finds processes on this simulated machine.
        self.machine("lan").run("sh", "-c", "kill -USR1 $(pidof coredns)", check=False)

    # --- images -----------------------------------------------------------------------------------

    def load_image(self, name=None):
        """Load an image onto the nodes and return its name. By default, build one from the current sources."""
        name = name or self.images.zetcd()[0]
        all_at_once(lambda node: self._import(node, name), self._running_nodes())
        return name

    def tag_image(self, name, other=RELEASE_NAME):
        for node in self._running_nodes():
            node.run("ctr", "-n", "k8s.io", "images", "tag", "--force", name, other)

    def _running_nodes(self):
        return [each for each in self.nodes() if each.pid()]

    def _import(self, machine, name, *aliases):
        images = ("ctr", "-n", "k8s.io", "images")
        with locked(machine.disk / "images.lock"):
            if name not in machine.run(*images, "list", "-q").stdout.split():
                machine.run(*images, "import", self.images.archive(name))
        for alias in aliases:
            machine.run(*images, "tag", "--force", name, alias)

    # --- running host programs in the rig's network -------------------------------------------------

    def inside(self, *command):
        """Return the command line that runs ``command`` in the rig's network, with kubectl and helm."""
        pid = self.machine("lan").pid()
        assert pid, f"no rig runs in {self.directory}"
        path = f"{self._downloads}/tools/bin:{Path(sys.executable).parent}:{os.environ['PATH']}"
        homes = (f"HELM_{each}_HOME={self.directory}/helm" for each in ("CACHE", "CONFIG", "DATA"))
        return [
            *(*NetworkNamespace.of(pid).prefix, "unshare", "--mount"),
            *("sh", "-ec", _WITH_NAMES, f"{self.directory}/resolv.conf", "env", f"PATH={path}"),
            *(f"KUBECONFIG={self.directory}/admin.conf", f"KUBECACHEDIR={self.directory}/kubectl"),
            *homes,
            *map(str, command),
        ]

    def run(self, *command, **options):
        return run(*self.inside(*command), **{"cwd": PROJECT} | options)

    def popen(self, *command, **options):
        return subprocess.Popen(self.inside(*command), **{"cwd": PROJECT} | options)

    def kubectl(self, *arguments, **options):
        return self.run("kubectl", *arguments, **options).stdout

    def list(self, kind, *arguments):
        return json.loads(self.kubectl("get", kind, *arguments, "--output=json"))["items"]

    def apply(self, *objects, namespace="default"):
        content = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
        # Skip kubectl's validation, because it would download the whole OpenAPI document.
        self.kubectl("apply", f"--namespace={namespace}", "--validate=false", "-f-", stdin=content)
