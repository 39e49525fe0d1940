"""The configuration of containerd, kubeadm, the kubelet and CoreDNS on the rig's machines.

Most of it keeps them from changing the host, or from asking for what a container lacks (CAP_SYS_RESOURCE).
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
#: What kubeadm's systemd unit does. kubeadm writes these files.
KUBELET = """
cd /var/lib/kubelet 2>/dev/null && [ -e config.yaml ] && [ -e kubeadm-flags.env ] || exit
. ./kubeadm-flags.env
exec kubelet --config config.yaml --kubeconfig /etc/kubernetes/kubelet.conf \\
  --bootstrap-kubeconfig /etc/kubernetes/bootstrap-kubelet.conf $KUBELET_KUBEADM_ARGS
"""
#: The zeros keep it from tuning the host's connection tracking.
KUBE_PROXY = (
    *("kube-proxy", "--kubeconfig=/rig/admin.conf", f"--cluster-cidr={PODS}"),
    *("--proxy-mode=iptables", "--iptables-localhost-nodeports=false", "--oom-score-adj=0"),
    *("--conntrack-max-per-core=0", "--conntrack-tcp-timeout-established=0"),
    "--conntrack-tcp-timeout-close-wait=0",
)
_API = "kubeadm.k8s.io/v1beta4"
_ENDPOINT = f"{address_of('control1')}:6443"
_TOKEN = "zetcd0.0000000000000rig"
#: An overloaded machine needs longer than kubeadm expects.
_TIMEOUTS = dict.fromkeys(("etcdAPICall", "kubernetesAPICall", "kubeletHealthCheck"), "10m")
_KUBELET_CONFIGURATION = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "cgroupDriver": "cgroupfs",
    "failCgroupV1": False,
    "failSwapOn": False,
    # Compare the host's kernel settings, never write them.
    "protectKernelDefaults": True,
    "oomScoreAdj": 0,
    "maxOpenFiles": 4096,
    "clusterDNS": [address_of("lan")],
    "resolvConf": "",
    # An image that is collected cannot be pulled again.
    "imageGCHighThresholdPercent": 100,
    "evictionHard": {"memory.available": "100Mi"},
}


def pod_network(name):
    addresses = {"type": "host-local", "subnet": pods_of(name), "routes": [{"dst": "0.0.0.0/0"}]}
    plugins = [{"type": "ptp", "ipam": addresses}]
    return json.dumps({"cniVersion": "0.4.0", "name": "pods", "plugins": plugins})


def corefile(seconds):
    """Return a name server that forwards nothing, and whose answers may be ``seconds`` old."""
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
    """Return the file for `kubeadm init`; ``etcd`` is its section of that name."""
    alone = {"extraArgs": [{"name": "leader-elect", "value": "false"}]}
    init = _node("InitConfiguration", "control1") | {
        "localAPIEndpoint": {"advertiseAddress": address_of("control1")},
        "bootstrapTokens": [{"token": _TOKEN}],
        "skipPhases": ["addon"],
    }
    cluster = {
        "apiVersion": _API,
        "kind": "ClusterConfiguration",
        # Or kubeadm asks the internet.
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
    return yaml.safe_dump(join)


def _node(kind, name):
    flags = {
        "node-ip": address_of(name),
        "node-labels": f"topology.kubernetes.io/zone=zone{name[-1]}",
    }
    registration = {
        "imagePullPolicy": "Never",
        # The machines have no systemd, and do not see the kernel's configuration.
        "ignorePreflightErrors": ["all"],
        "kubeletExtraArgs": [{"name": flag, "value": value} for flag, value in flags.items()],
    }
    return {
        "apiVersion": _API,
        "kind": kind,
        "nodeRegistration": registration,
        "timeouts": _TIMEOUTS,
    }
