"""The configuration of containerd, kubeadm, the kubelet and CoreDNS on the rig's machines.

Most of these settings prevent the programs from modifying the host or from requiring CAP_SYS_RESOURCE, which is not
available in a container.
"""

import json

import yaml

from tests.kubernetes.rig.images import PAUSE, REGISTRY
from tests.kubernetes.rig.network import PODS, SERVICES, address_of, pods_of

CONTAINERD = f"""
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{PAUSE}"
restrict_oom_score_adj = true
disable_apparmor = true
disable_hugetlb_controller = true
cni.bin_dir = "/usr/lib/cni"
"""
#: Starts the kubelet in the same way as kubeadm's systemd unit, using the files that kubeadm writes.
KUBELET = """
cd /var/lib/kubelet 2>/dev/null && [ -e config.yaml ] && [ -e kubeadm-flags.env ] || exit
. ./kubeadm-flags.env
exec kubelet --config config.yaml --kubeconfig /etc/kubernetes/kubelet.conf \\
  --bootstrap-kubeconfig /etc/kubernetes/bootstrap-kubelet.conf $KUBELET_KUBEADM_ARGS
"""
#: The zero values prevent kube-proxy from changing the host's connection tracking settings.
KUBE_PROXY = (
    *("kube-proxy", "--kubeconfig=/rig/admin.conf", f"--cluster-cidr={PODS}"),
    *("--proxy-mode=iptables", "--iptables-localhost-nodeports=false", "--oom-score-adj=0"),
    *("--conntrack-max-per-core=0", "--conntrack-tcp-timeout-established=0"),
    "--conntrack-tcp-timeout-close-wait=0",
)
_API = "kubeadm.k8s.io/v1beta4"
_ENDPOINT = f"{address_of('control1')}:6443"
_PATCHES = {"directory": "/etc/kubernetes/patches"}
_TOKEN = "zetcd0.0000000000000rig"
#: kubeadm's default timeouts are too short for an overloaded machine.
_TIMEOUTS = dict.fromkeys(("etcdAPICall", "kubernetesAPICall", "kubeletHealthCheck"), "10m")
_KUBELET_CONFIGURATION = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "cgroupDriver": "cgroupfs",
    "failCgroupV1": False,
    "failSwapOn": False,
    # Only verify the host's kernel settings, and never modify them.
    "protectKernelDefaults": True,
    "oomScoreAdj": 0,
    "maxOpenFiles": 4096,
    "clusterDNS": [address_of("lan")],
    "resolvConf": "",
    # Disable image garbage collection, because a deleted image cannot be pulled again.
    "imageGCHighThresholdPercent": 100,
    "evictionHard": {"memory.available": "100Mi"},
}


def pod_network(name):
    addresses = {"type": "host-local", "subnet": pods_of(name), "routes": [{"dst": "0.0.0.0/0"}]}
    plugins = [{"type": "ptp", "ipam": addresses}]
    return json.dumps({"cniVersion": "0.4.0", "name": "pods", "plugins": plugins})


def corefile(seconds):
    """Return a CoreDNS configuration that never forwards queries and caches responses for ``seconds``."""
    return f""".:53 {{
      bind {address_of("lan")}
      errors
      kubernetes cluster.local in-addr.arpa {{
        kubeconfig /rig/admin.conf kubernetes-admin@kubernetes
        ttl {seconds}
      }}
      cache {seconds}
    }}
    """


def kubeadm_init(version, etcd):
    """Return the configuration file for `kubeadm init`, using ``etcd`` as its etcd section."""
    alone = {"extraArgs": [{"name": "leader-elect", "value": "false"}]}
    init = _node("InitConfiguration", "control1") | {
        "localAPIEndpoint": {"advertiseAddress": address_of("control1")},
        "bootstrapTokens": [{"token": _TOKEN}],
        "skipPhases": ["addon"],
        "patches": _PATCHES,
    }
    cluster = {
        "apiVersion": _API,
        "kind": "ClusterConfiguration",
        # Without an explicit version, kubeadm would look one up on the internet.
        "kubernetesVersion": version,
        "imageRepository": REGISTRY,
        "controlPlaneEndpoint": _ENDPOINT,
        "encryptionAlgorithm": "ECDSA-P256",
        "networking": {"serviceSubnet": SERVICES},
        "controllerManager": alone,
        "scheduler": alone,
        "etcd": etcd,
    }
    return yaml.safe_dump_all([init, cluster, _KUBELET_CONFIGURATION])


def kubeadm_join(name):
    token = {"apiServerEndpoint": _ENDPOINT, "token": _TOKEN, "unsafeSkipCAVerification": True}
    join = _node("JoinConfiguration", name) | {"discovery": {"bootstrapToken": token}}
    if name.startswith("control"):
        join["controlPlane"] = {"localAPIEndpoint": {"advertiseAddress": address_of(name)}}
        join["patches"] = _PATCHES
    return yaml.safe_dump(join)


def _node(kind, name):
    flags = {
        "node-ip": address_of(name),
        "node-labels": f"topology.kubernetes.io/zone=zone{name[-1]}",
    }
    registration = {
        "imagePullPolicy": "Never",
        # The machines do not run systemd and cannot read the kernel configuration.
        "ignorePreflightErrors": ["all"],
        "kubeletExtraArgs": [{"name": flag, "value": value} for flag, value in flags.items()],
    }
    return {
        "apiVersion": _API,
        "kind": kind,
        "nodeRegistration": registration,
        "timeouts": _TIMEOUTS,
    }
