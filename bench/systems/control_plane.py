"""Runs kube-apiserver, the controller manager and the scheduler on a cluster, and keeps them replacing pods."""

from __future__ import annotations

import http.client
import json
import threading
from contextlib import suppress
from pathlib import Path
from typing import Final

from bench.systems.apiserver import Apiserver, Refusal
from bench.systems.cluster import Cluster, ClusterFailed
from bench.systems.member import Member, MemberPlan

PROGRAMS: Final = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
_REPLICAS: Final = 10
_CHURN_SECONDS: Final = 5.0
_START_SECONDS_MAX: Final = 600.0
_SCHEDULED: Final = "/api/v1/namespaces/default/pods?fieldSelector=spec.nodeName%3Dnode"
_NODE: Final = {"metadata": {"name": "node"}, "status": {"capacity": {"pods": "110"}}}
_DEPLOYMENT: Final = {
    "metadata": {"name": "shop"},
    "spec": {
        "replicas": _REPLICAS,
        "selector": {"matchLabels": {"app": "shop"}},
        "template": {
            "metadata": {"labels": {"app": "shop"}},
            "spec": {
                "containers": [{"name": "server", "image": "shop/server:1.4.2"}],
                # The node has no kubelet, so it never becomes ready and never confirms that a pod has ended.
                "tolerations": [{"operator": "Exists"}],
                "terminationGracePeriodSeconds": 0,
            },
        },
    },
}


class ControlPlane:
    """The three programs, with their default leader election, and a Deployment whose pods are deleted regularly."""

    def __init__(self, programs: Path, cluster: Cluster, port: int) -> None:
        """Set up the `PROGRAMS` from the directory ``programs`` without starting them."""
        self._cluster = cluster
        self._apiserver = Apiserver(programs / "kube-apiserver", cluster, port)
        common = (f"--kubeconfig={self._apiserver.write_kubeconfig()}", "--secure-port=0")

        def process(name: str, *flags: str) -> Member:
            plan = MemberPlan(name, (str(programs / name), *common, *flags), "")
            return Member(plan, cluster.directory)

        plugins = cluster.directory.path / "plugins"
        self._processes = [
            self._apiserver.process(f"--delete-collection-workers={_REPLICAS}"),
            process("kube-controller-manager", f"--flex-volume-plugin-dir={plugins}"),
            process("kube-scheduler"),
        ]
        self._is_stopped = threading.Event()
        #: The number of pods that have been created, scheduled and deleted again.
        self.replaced = 0

    def start(self) -> None:
        """Start the programs, and wait until the first pod has been scheduled."""
        apiserver, *others = self._processes
        apiserver.start()
        self._await_items("/api/v1/namespaces?fieldSelector=metadata.name%3Ddefault")
        for process in others:
            process.start()
        with self._apiserver.connect() as connection:
            connection.request("/api/v1/nodes", json.dumps(_NODE).encode())
            deployments = "/apis/apps/v1/namespaces/default/deployments"
            connection.request(deployments, json.dumps(_DEPLOYMENT).encode())
        self._await_items(_SCHEDULED)

    def churn(self) -> None:
        """Delete the scheduled pods every few seconds, until `stop` is called."""
        while not self._is_stopped.wait(_CHURN_SECONDS):
            self.replaced += self._count_items(_SCHEDULED, "DELETE")

    def exited(self) -> Member | None:
        """Return a program or member that has exited on its own, if there is one."""
        return next(filter(Member.has_ended, [*self._cluster.members, *self._processes]), None)

    def stop(self) -> None:
        """End the churn and kill the programs."""
        self._is_stopped.set()
        for process in reversed(self._processes):
            process.stop(0)

    def _await_items(self, path: str) -> None:
        def has_items() -> bool:
            if process := self.exited():
                raise ClusterFailed(f"{process.plan.name} ended:\n{process.log_tail()}")
            return self._count_items(path, "GET") > 0

        self._cluster.wait(has_items, f"an item in {path}", _START_SECONDS_MAX)

    def _count_items(self, path: str, method: str) -> int:
        """Return the number of items in the response, or 0 if the request fails."""
        with (
            suppress(OSError, Refusal, http.client.HTTPException),
            self._apiserver.connect() as connection,
        ):
            return len(json.loads(connection.request(path, method=method))["items"] or ())
        return 0
