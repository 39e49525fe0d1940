"""Provides a per-test Kubernetes namespace with the "restricted" Pod Security level."""

import base64
import json
import secrets

from tests.kubernetes.rig.waiting import SECONDS


class Namespace:
    def __init__(self, rig, scratch):
        self.rig = rig
        self.name = f"story-{secrets.token_hex(3)}"
        self._scratch = scratch / self.name

    def create(self):
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        metadata = {"name": self.name, "labels": labels}
        self.rig.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": metadata})
        self.kubectl("wait", "--for=create", "serviceaccount/default", f"--timeout={SECONDS}s")

    def delete(self, *, waits=True):
        options = ("--ignore-not-found", f"--wait={waits}", f"--timeout={SECONDS}s")
        self.rig.kubectl("delete", "namespace", self.name, *options)

    def kubectl(self, *arguments, **options):
        return self.rig.kubectl(f"--namespace={self.name}", *arguments, **options)

    def helm(self, *arguments, **options):
        return self.rig.run("helm", f"--namespace={self.name}", *arguments, **options).stdout

    def apply(self, *objects):
        self.rig.apply(*objects, namespace=self.name)

    def get(self, kind, name):
        found = self.kubectl("get", kind, name, "--ignore-not-found", "--output=json")
        return json.loads(found) if found else None

    def list(self, kind, selector=""):
        return self.rig.list(kind, f"--namespace={self.name}", f"--selector={selector}")

    def ready_pods(self, selector=""):
        return sorted(
            pod["metadata"]["name"] for pod in self.list("pods", selector) if is_ready(pod)
        )

    def tls_files(self, secret):
        """Write a Secret's files to a directory and return its path."""
        directory = self._scratch / secret
        directory.mkdir(parents=True, exist_ok=True)
        for name, content in self.get("secret", secret)["data"].items():
            (directory / name).write_bytes(base64.b64decode(content))
        return directory

    def describe(self):
        """Return diagnostic output for debugging a failed test."""
        parts = [self.kubectl("get", "pods,pvc,events", "--output=wide", check=False)]
        for pod in self.list("pods"):
            name = pod["metadata"]["name"]
            log = self.kubectl("logs", name, "--all-containers", "--tail=25", check=False)
            parts.append(f"--- {name}\n{log}")
        return "\n".join(parts)


def is_ready(pod):
    """Return whether a pod is ready and is not being deleted."""
    conditions = {each["type"]: each["status"] for each in pod["status"].get("conditions", ())}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in pod["metadata"]
