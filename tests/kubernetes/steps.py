"""Steps that several Kubernetes tests share: disruptions, volume claims and memory quotas."""

import time


def survive(release, client, event, action):
    """Run an action and wait for the cluster to recover."""
    began = time.time()
    action()
    release.await_members()
    client.await_writes()
    seconds, pause = time.time() - began, client.longest_pause(began)
    print(f"{event}: all ready after {seconds:.0f} s, longest pause {pause:.1f} s")


def shared_claim(namespace, volume=None):
    spec = {
        "storageClassName": "shared",
        "accessModes": ["ReadWriteMany"],
        "resources": {"requests": {"storage": "1Gi"}},
        "volumeName": volume,
    }
    metadata = {"name": "backups"}
    namespace.apply(
        {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": spec}
    )


def limit_memory(namespace, release):
    """Set a memory quota that exactly fits three pods of the release.

    Before 0.4.0, the archiver container has no memory limit of its own.
    """
    archiver_mib = 1024
    if release == "0.3.0":
        archiver_mib = 256
        spec = {"limits": [{"type": "Container", "default": {"memory": f"{archiver_mib}Mi"}}]}
        head = {"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "defaults"}}
        namespace.apply(head | {"spec": spec})
    hard = f"--hard=limits.memory={3 * (1024 + archiver_mib)}Mi"
    namespace.kubectl("create", "quota", "limits", hard)
