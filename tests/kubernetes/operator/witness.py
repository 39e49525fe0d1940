"""Records every change to a test's pods and claims, and checks the operator's invariants 1 to 4.

Invariant 5 is checked by the writer, and invariant 6 has its own test.
"""

import json
from contextlib import contextmanager
from datetime import datetime
from threading import Event, Thread

from tests.kubernetes.rig.namespace import is_ready
from tests.logs import json_lines

#: Maximum number of steps that the operator may take to converge on the spec.
_STEPS_MAX = 40


class Witness:
    def __init__(self, namespace, scratch):
        self._namespace = namespace
        self._files = {kind: scratch / f"{namespace.name}.{kind}" for kind in ("pods", "pvc")}
        #: Disruptions that the test caused or requested, recorded as claim names and ranges of resource versions.
        self.deleted_claims = set()
        self._excused = []
        self._counted_steps = set()
        self._stopped = Event()
        self._threads = [Thread(target=self._watch, args=(kind,)) for kind in self._files]
        for kind, thread in zip(self._files, self._threads, strict=True):
            self._files[kind].touch()
            thread.start()

    def _watch(self, kind):
        """Watch one kind of resource, reconnecting whenever the apiserver closes the watch."""
        command = ("kubectl", "get", kind, f"--namespace={self._namespace.name}", "--watch")
        options = ("--selector=zetcd.dev/cluster=main", "--output-watch-events", "--output=json")
        while not self._stopped.is_set():
            with (
                self._files[kind].open("a") as output,
                self._namespace.rig.popen(*command, *options, stdout=output) as watch,
            ):
                while watch.poll() is None and not self._stopped.wait(1):
                    pass
                watch.terminate()

    def _version(self):
        listed = self._namespace.kubectl(
            "get", f"--raw=/api/v1/namespaces/{self._namespace.name}/pods"
        )
        return int(json.loads(listed)["metadata"]["resourceVersion"])

    @contextmanager
    def pods_may_stop(self):
        first = self._version()
        yield
        self._excused.append(range(first, self._version() + 1))

    def events(self):
        """Return the resource version, type and object of every change, sorted by resource version."""
        lines = [each for file in self._files.values() for each in json_lines(file)]
        found = [each for each in lines if each["type"] != "ERROR"]
        events = [
            (int(e["object"]["metadata"]["resourceVersion"]), e["type"], e["object"]) for e in found
        ]
        return sorted(events, key=lambda each: each[0])

    def seconds_until_made_again(self):
        """Return the time from the exit of the last deleted pod to the creation of the next, in whole seconds."""
        pods = [(change, e["metadata"]) for _, change, e in self.events() if e["kind"] == "Pod"]
        gone = [each for change, each in pods if change == "DELETED"][-1]
        made = [each for change, each in pods if change == "ADDED"][-1]
        # Once a pod has terminated, the kubelet deletes it with no grace period, which resets this timestamp to the
        # current time.
        ended = datetime.fromisoformat(gone["deletionTimestamp"])
        return (datetime.fromisoformat(made["creationTimestamp"]) - ended).total_seconds()

    def stop(self):
        self._stopped.set()
        for each in self._threads:
            each.join()

    def check_steps(self):
        """Check how many steps the operator took since the cluster was last ready. Each step emits one event."""
        selector = "--field-selector=source=zetcd-operator"
        steps = set(self._namespace.kubectl("get", "events", selector, "--output=name").split())
        count, self._counted_steps = len(steps - self._counted_steps), steps
        print(f"{count} steps of the operator")
        assert steps, "a cluster that is ready was made in steps"
        assert count <= _STEPS_MAX, f"4: {count} steps"

    def check(self):
        pods, retired, seen, ever_ready = {}, set(), set(), set()
        for version, change, source in self.events():
            name, uid = source["metadata"]["name"], source["metadata"]["uid"]
            if source["kind"] != "Pod":
                is_retired = mark(source, "retired") and change != "DELETED"
                retired = retired | {name} if is_retired else retired - {name}
                assert not is_ending(source) or is_former(source) or name in self.deleted_claims, (
                    f"3: {name} is deleted"
                )
                continue
            claim = source["spec"]["volumes"][0].get("persistentVolumeClaim", {}).get("claimName")
            assert uid in seen or claim not in retired, f"3: {name} mounts {claim}"
            seen.add(uid)
            others = [each for key, each in pods.items() if key != name and is_voter(each)]
            assert not mark(source, "founds") or not (is_voter(source) or others), (
                f"2: {name} may found a cluster"
            )
            is_stopped = is_ready(pods.get(name, source)) and is_ending(source) and is_voter(source)
            if is_stopped and not any(version in each for each in self._excused):
                down = [e for e in others if is_ending(e) or e["metadata"]["uid"] not in ever_ready]
                assert not down, f"1: {name} is stopped while {down[0]['metadata']['name']} is down"
            ever_ready |= {uid} if is_ready(source) else set()
            pods[name] = source
            if change == "DELETED":
                del pods[name]


def is_former(claim):
    return mark(claim, "retired") or mark(claim, "superseded") or not mark(claim, "member-id")


def mark(source, field):
    return source["metadata"].get("annotations", {}).get(f"zetcd.dev/{field}")


def is_ending(source):
    return "deletionTimestamp" in source["metadata"]


def is_voter(pod):
    return pod["metadata"]["labels"]["zetcd.dev/role"] == "voter"
