"""Helpers for running an operator and an EtcdCluster in a test's namespace."""

import json
import shlex
import sys
import time

from tests.kubernetes.operator.witness import Witness
from tests.kubernetes.rig.namespace import is_ready
from tests.kubernetes.rig.programs import PROJECT
from tests.kubernetes.rig.waiting import until
from zetcd import __version__

#: A different version to set in the spec. Setting it restarts the members with the same image.
NEXT_VERSION = f"{__version__.rpartition('.')[0]}.99"
#: Short delays for the operator's rules, so that the tests run quickly.
WAITS = {"settle": "3s", "overlap": "2s", "resync": "5s"}
#: Small resource requests, so that many members fit on three nodes that share a small machine.
SMALL = {"resources": {"requests": {"cpu": "10m", "memory": "64Mi"}}}


def install_definitions(rig, charts=PROJECT / "charts"):
    rendered = rig.run("helm", "template", charts / "zetcd-crds").stdout
    rig.kubectl("apply", "--server-side", "--force-conflicts", "--filename=-", stdin=rendered)
    # `kubectl wait` fails at once while a new definition has no conditions.
    wait = ("kubectl", "wait", "--for=condition=Established", "crd/etcdclusters.zetcd.dev")
    until(lambda: not rig.run(*wait, check=False).returncode, "the definition to be established")


def install_chart(namespace, **values):
    values = {"ownNamespaceOnly": True, "waits": WAITS} | values
    chart = ("operator", "charts/zetcd-operator", "--values=-")
    namespace.helm("upgrade", "--install", *chart, stdin=json.dumps(values))


class Operator:
    """Runs this source tree's `zetcd operator` outside the nodes, with only the chart's permissions."""

    def __init__(self, namespace, scratch):
        install_chart(namespace, replicas=0)
        self._namespace, self._process = namespace, None
        self.log = scratch / f"{namespace.name}.log"
        self.config = json.loads(
            namespace.kubectl("config", "view", "--minify", "--flatten", "--output=json")
        )
        self.config["users"][0]["user"] = {
            "token": namespace.kubectl("create", "token", "operator").strip()
        }
        self._file = scratch / f"{namespace.name}.kubeconfig"

    def start(self, **waits):
        self._file.write_text(json.dumps(self.config))
        options = [f"--{name}={value}" for name, value in (WAITS | waits).items()]
        command = (sys.executable, "-m", "zetcd", "operator", f"--namespace={self._namespace.name}")
        with self.log.open("a") as log:
            self._process = self._namespace.rig.popen(
                "env", f"KUBECONFIG={self._file}", *command, *options, stderr=log
            )

    @property
    def pid(self):
        return self._process.pid

    def stop(self):
        if self._process is not None:
            self._process.terminate()
            self._process.wait()
            self._process = None


class Managed:
    """A handle for the EtcdCluster resource named `main`."""

    def __init__(self, namespace, image, scratch):
        self.namespace, self._image = namespace, image
        self.kubectl = namespace.kubectl
        self.witness = Witness(namespace, scratch)

    def resource(self, name="main", **spec):
        base = {"version": __version__, "image": self._image}
        base |= {"storage": {"size": "4Gi"}, "pod": SMALL}
        head = {"apiVersion": "zetcd.dev/v1alpha1", "kind": "EtcdCluster"}
        return head | {"metadata": {"name": name}, "spec": base | spec}

    def create(self, **spec):
        self.namespace.apply(self.resource(**spec))

    def edit(self, **spec):
        self.kubectl(
            "patch", "zetcd", "main", "--type=merge", "--patch", json.dumps({"spec": spec})
        )

    def type(self, text):
        """Run the first kubectl command that appears in a message from the operator, and return its output."""
        command = text[text.index("kubectl ") :].partition(" To ")[0]
        return self.namespace.rig.run(*shlex.split(command)).stdout

    @property
    def status(self):
        """The resource's status, or an empty dict if the status does not reflect the current spec."""
        found = self.namespace.get("zetcd", "main")
        status = found.get("status", {})
        return status if status.get("observedGeneration") == found["metadata"]["generation"] else {}

    def await_status(self, condition, what):
        def reached():
            status = self.status
            return status and condition(status) and status

        return until(reached, what, seconds=900, interval=2)

    def await_state(self, state, saying=""):
        return self.await_status(
            lambda status: status["state"] == state and saying in status.get("next", ""),
            f"{state} {saying}",
        )

    def await_condition(self, kind, reason):
        def has_it(status):
            return any(
                (each["type"], each["reason"]) == (kind, reason) for each in status["conditions"]
            )

        return self.await_status(has_it, f"the condition {kind} to be {reason}")

    def await_ready(self, condition=lambda _: True):
        """Wait until the status and all pods are ready, and the pods (keyed by name) satisfy ``condition``."""

        def is_well(status):
            # After a failed step, the status still shows the previous state, which may refer to an earlier spec.
            if status["state"] != "Ready" or "step failed" in status.get("next", ""):
                return False
            pods = {name: pod for name, pod in self.pods().items() if is_ready(pod)}
            return set(pods) == {each["name"] for each in status["members"]} and condition(pods)

        status = self.await_status(is_well, "the cluster to be ready")
        self.witness.check_steps()
        return status

    def pods(self):
        found = self.namespace.list("pods", "zetcd.dev/cluster=main,zetcd.dev/role!=job")
        return {each["metadata"]["name"]: each for each in found}

    def uids(self, pods=None):
        return {each["metadata"]["uid"] for each in (pods or self.pods()).values()}

    def members(self):
        return {each["name"]: each for each in self.await_status(bool, "a status")["members"]}

    @property
    def endpoints(self):
        return [each["endpoint"] for each in self.members().values()]

    @property
    def service(self):
        return f"https://main.{self.namespace.name}.svc:2379"

    def tls(self):
        return self.namespace.tls_files("main-client")

    def zetcdctl(self, *arguments):
        options = ("--command-timeout=60s", "--dial-timeout=60s")
        return self.kubectl("exec", min(self.members()), "--", "zetcdctl", *options, *arguments)

    def mark(self, name):
        """Create a named mark for the current state and wait until it is archived.

        A member becomes ready before archiving starts, so wait for the archive to exist first.
        """
        inside = ("exec", min(self.members()), "--container=backup", "--", "zetcd", "backup")
        cluster = self.await_status(lambda status: "clusterId" in status, "the id")["clusterId"]
        until(lambda: cluster in self.kubectl(*inside, "list", "/backup/prod"), "the archive")
        self.kubectl(*inside, "mark", "/backup/prod", name, "--wait=120s")

    def delete_volumes(self, *names):
        claims = [self.members()[each]["claim"] for each in names]
        self.witness.deleted_claims.update(claims)
        with self.witness.pods_may_stop():
            self.kubectl(
                "delete",
                "--wait=false",
                *(f"pvc/{e}" for e in claims),
                *(f"pod/{e}" for e in names),
            )

    def survive(self, client, event, action, condition=lambda _: True):
        """Run an action and wait for the cluster to recover. Timings are printed but not asserted."""
        began = time.time()
        action()
        status = self.await_ready(condition)
        client.await_writes()
        seconds, pause = time.time() - began, client.longest_pause(began)
        print(f"{event}: ready after {seconds:.0f} s, longest pause {pause:.1f} s", flush=True)
        return status
