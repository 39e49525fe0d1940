"""Records every change of a story's pods and claims, and judges the operator's invariants 1 to 3 by them.

Of the others, 4 is each wait for the state Ready, 5 is the writer's check, and 6 has a story of its own.
"""

import json
from contextlib import contextmanager
from datetime import datetime


class Witness:
    def __init__(self, namespace, scratch):
        self._namespace = namespace
        self._files = {kind: scratch / f"{namespace.name}.{kind}" for kind in ("pods", "pvc")}
        self._watches = []
        for kind, file in self._files.items():
            command = (
                "get",
                kind,
                f"--namespace={namespace.name}",
                "--selector=zetcd.dev/cluster=main",
            )
            options = ("--watch", "--output-watch-events", "--output=json")
            with file.open("w") as output:
                self._watches.append(
                    namespace.rig.popen("kubectl", *command, *options, stdout=output)
                )
        #: What the story has done itself, or has ordered: claims by name, and ranges of resource versions.
        self.deleted_claims = set()
        self._excused = []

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
        """Return version, type and object of every change, in the order of the store."""
        lines = [e for file in self._files.values() for e in file.read_text().split("\n")[:-1]]
        found = [each for each in map(json.loads, lines) if each["type"] != "ERROR"]
        events = [
            (int(e["object"]["metadata"]["resourceVersion"]), e["type"], e["object"]) for e in found
        ]
        return sorted(events, key=lambda each: each[0])

    def seconds_until_made_again(self):
        """Return the time from the end of the last deleted pod to the creation of the next one, to the second."""
        pods = [(change, e["metadata"]) for _, change, e in self.events() if e["kind"] == "Pod"]
        gone = [each for change, each in pods if change == "DELETED"][-1]
        made = [each for change, each in pods if change == "ADDED"][-1]
        # The kubelet deletes a pod that has ended without a grace period, which sets this time to the present.
        ended = datetime.fromisoformat(gone["deletionTimestamp"])
        return (datetime.fromisoformat(made["creationTimestamp"]) - ended).total_seconds()

    def stop(self):
        for each in self._watches:
            each.terminate()
            each.wait()

    def check(self):
        assert all(each.poll() is None for each in self._watches), "a watch has ended early"
        pods, retired, ever_ready = {}, set(), set()
        for version, change, source in self.events():
            name, uid = source["metadata"]["name"], source["metadata"]["uid"]
            if source["kind"] != "Pod":
                retired |= {name} if mark(source, "retired") else set()
                retired -= {name} if change == "DELETED" else set()
                is_former = (
                    mark(source, "retired")
                    or mark(source, "superseded")
                    or not mark(source, "member-id")
                )
                assert not is_ending(source) or is_former or name in self.deleted_claims, (
                    f"3: {name} is deleted"
                )
                continue
            claim = source["spec"]["volumes"][0]["persistentVolumeClaim"]["claimName"]
            assert change != "ADDED" or claim not in retired, f"3: {name} mounts {claim}"
            if mark(source, "founds"):
                assert not is_voter(source), f"2: {name} serves and may found a cluster"
                assert not any(map(is_voter, pods.values())), f"2: {name} founds beside a cluster"
            is_stopped = (
                uid in ever_ready and is_ending(source) and not is_ending(pods.get(uid, source))
            )
            if (
                is_stopped
                and is_voter(source)
                and not any(version in each for each in self._excused)
            ):
                others = [e for key, e in pods.items() if key != uid and is_voter(e)]
                down = [e for e in others if is_ending(e) or e["metadata"]["uid"] not in ever_ready]
                assert not down, f"1: {name} is stopped while {down[0]['metadata']['name']} is down"
            conditions = source["status"].get("conditions", ())
            ever_ready |= {uid for e in conditions if (e["type"], e["status"]) == ("Ready", "True")}
            pods[uid] = source
            if change == "DELETED":
                del pods[uid]


def mark(source, field):
    return source["metadata"].get("annotations", {}).get(f"zetcd.dev/{field}")


def is_ending(source):
    return "deletionTimestamp" in source["metadata"]


def is_voter(pod):
    return pod["metadata"]["labels"]["zetcd.dev/role"] == "voter"
