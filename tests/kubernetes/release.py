"""Manages a Helm release of charts/zetcd in a test's namespace."""

import json
import re

from tests.kubernetes.rig.namespace import is_ready
from tests.kubernetes.rig.waiting import SECONDS, until

CHART = "charts/zetcd"
LIMITED = {"requests": {"cpu": "10m", "memory": "128Mi"}, "limits": {"memory": "1Gi"}}


class Release:
    def __init__(self, namespace, image, name="main", replicas=3, chart=CHART):
        self.namespace, self._chart = namespace, chart
        self.name = name
        self.pods = [f"{name}-{each}" for each in range(replicas)]
        self.endpoints = [
            f"https://{pod}.{name}-members.{namespace.name}.svc:2379" for pod in self.pods
        ]
        repository, _, tag = image.rpartition(":")
        # Keep the resource requests small, because all nodes share one machine's cores.
        small = {"requests": {"cpu": "10m", "memory": "128Mi"}}
        self.values = {
            "image": {"repository": repository, "tag": tag},
            "replicas": replicas,
            "resources": small,
        }

    def apply(self, *options, **values):
        """Install or upgrade the release with only these values, and return helm's result."""
        return self.namespace.rig.run(
            *("helm", "upgrade", "--install", f"--namespace={self.namespace.name}"),
            *(self.name, self._chart, *options, "--values=-"),
            stdin=json.dumps(self.values | values),
            check=False,
        )

    def install(self, *options, **values):
        """Install or upgrade the release, and wait until the members are ready."""
        done = self.apply(*options, **values)
        assert done.returncode == 0, done.stderr
        self.namespace.kubectl(
            "rollout", "status", f"statefulset/{self.name}", f"--timeout={2 * SECONDS}s"
        )
        self.await_members()
        return self

    def await_members(self):
        selector = f"app.kubernetes.io/instance={self.name}"
        until(lambda: self.namespace.ready_pods(selector) == self.pods, "the members", interval=2)

    def tls(self):
        return self.namespace.tls_files(f"{self.name}-client")

    def zetcdctl(self, *arguments, pod=None, **options):
        command = ("exec", pod or self.pods[0], "--", "zetcdctl", *arguments)
        return self.namespace.kubectl(*command, **options)

    def leader(self):
        members = json.loads(self.zetcdctl("status", "--write-out=json"))["members"]
        return next(each["name"] for each in members if each["is_leader"])

    def versions(self):
        members = json.loads(self.zetcdctl("status", "--write-out=json"))["members"]
        return {each["version"] for each in members}

    def metric(self, pod, name):
        url = f"http://{pod}.{self.name}-members.{self.namespace.name}.svc:2381/metrics"
        metrics = self.namespace.rig.run("curl", "-sf", url).stdout
        return float(re.search(rf"^{name}\b\S* (\S+)$", metrics, re.MULTILINE)[1])

    def restarts(self):
        statuses = [each["status"] for each in self.namespace.list("pods")]
        kinds = ("initContainerStatuses", "containerStatuses")
        return sum(e["restartCount"] for s in statuses for kind in kinds for e in s.get(kind, ()))

    def uids(self):
        return {
            each["metadata"]["name"]: each["metadata"]["uid"]
            for each in self.namespace.list("pods")
        }

    def node_of(self, pod):
        return self.namespace.get("pod", pod)["spec"]["nodeName"]

    def is_ready(self, pod):
        found = self.namespace.get("pod", pod)
        return found is not None and is_ready(found)

    def delete_volumes(self, *pods):
        """Delete the claims and their pods, as described in the manual."""
        self.namespace.kubectl("delete", "pvc", "--wait=false", *(f"data-{pod}" for pod in pods))
        self.namespace.kubectl("delete", "pod", *pods)
