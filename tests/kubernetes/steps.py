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


def limit_memory(namespace):
    """Set a memory quota that exactly fits three pods, each with a member and an archiver."""
    hard = f"--hard=limits.memory={3 * 2 * 1024}Mi"
    namespace.kubectl("create", "quota", "limits", hard)
