"""Converts Kubernetes objects into the structs that make up a `ObservedState`.

Malformed annotations are tolerated because users can edit them.
"""

from __future__ import annotations

import json
import math
from contextlib import suppress
from datetime import datetime
from typing import Final

import msgspec

from zetcd.core.archive.choice import FolderReport
from zetcd.messages.request_text import printable
from zetcd.operator.manifests import CLAIM_MARKS, MAIN_CONTAINER
from zetcd.operator.names import ROLE_LABEL, key_of
from zetcd.operator.spec import Json, bytes_of
from zetcd.operator.world import Claim, Node, Pod, Record

_TEXT_MAX: Final = 600
#: If a container is in the Waiting state for one of these reasons, no startup problem is reported.
_ORDINARY_WAITS: Final = ("ContainerCreating", "PodInitializing", "CrashLoopBackOff")


def seconds_of(timestamp: str | None) -> float:
    """Convert a Kubernetes timestamp to Unix time in seconds. Return 0 if the timestamp is missing."""
    return datetime.fromisoformat(timestamp).timestamp() if timestamp else 0


def annotation(source: Json, field: str) -> str:
    """Return the value of one of the operator's annotations, or an empty string if it is not set."""
    return str(source["metadata"].get("annotations", {}).get(key_of(field), ""))


def number(source: Json, field: str) -> float:
    """Parse an annotation as a number. Return 0 if it is missing or invalid."""
    with suppress(ValueError):
        if math.isfinite(value := float(annotation(source, field))):
            return value
    return 0


def record_of(resource: Json) -> Record | None:
    """Return the operator's record, or None if it is missing, malformed or copied from another resource."""
    return _own_record(resource, resource.get("status", {}).get("record", ""))


def annotated_record_of(resource: Json) -> Record | None:
    """Return the record that version 0.3.0 of the operator stored in an annotation.

    Return None if the record is missing, malformed or copied from another resource.
    """
    return _own_record(resource, annotation(resource, "record"))


def _own_record(resource: Json, text: str) -> Record | None:
    with suppress(msgspec.DecodeError):
        record = msgspec.json.decode(text, type=Record)
        if record.uid == resource["metadata"]["uid"]:
            return record
    return None


def claim_of(source: Json) -> Claim:
    """Extract the fields that the rules need from a PersistentVolumeClaim."""
    metadata, spec = source["metadata"], source["spec"]
    requested = bytes_of(spec["resources"]["requests"]["storage"])
    size = bytes_of(source["status"].get("capacity", {}).get("storage", "")) or requested
    claim = Claim(
        name=metadata["name"],
        uid=metadata["uid"],
        member=metadata["labels"].get(key_of("member"), ""),
        incarnation=metadata["labels"].get(key_of("volumes"), ""),
        created=seconds_of(metadata["creationTimestamp"]),
        size=size,
        growing_to=requested if requested > size else 0,
        class_name=spec.get("storageClassName", ""),
        is_lost="deletionTimestamp" in metadata or source["status"].get("phase") == "Lost",
        is_dependent=any(e["kind"] == "EtcdCluster" for e in metadata.get("ownerReferences", ())),
    )
    marks = {
        field: (annotation if isinstance(getattr(claim, field), str) else number)(source, field)
        for field in CLAIM_MARKS
    }
    return msgspec.structs.replace(claim, **marks)


def pod_of(source: Json) -> Pod:
    """Extract the fields that the rules need from a pod."""
    metadata = source["metadata"]
    spec = source["spec"]
    status = source["status"]
    conditions = {each["type"]: each for each in status.get("conditions", ())}
    containers = [*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())]
    main: Json = next((each for each in containers if each["name"] == MAIN_CONTAINER), {})
    ready, ended = conditions.get("Ready", {}), _last_termination(main)
    claims = (each.get("persistentVolumeClaim") for each in spec.get("volumes", ()))
    # Check the main container, because a service mesh sidecar can keep a job's pod running forever.
    has_ended = spec.get("restartPolicy") == "Never" and "terminated" in main.get("state", {})
    return Pod(
        name=metadata["name"],
        uid=metadata["uid"],
        claim=next((each["claimName"] for each in claims if each), ""),
        incarnation=metadata["labels"].get(key_of("volumes"), ""),
        template=annotation(source, "template"),
        version=annotation(source, "version"),
        restore=annotation(source, "restore"),
        archived=_parse_archive_check(ended),
        founds=bool(annotation(source, "founds")),
        is_voter=metadata["labels"].get(ROLE_LABEL) == "voter",
        is_closed=bool(annotation(source, "closed")),
        is_to_replace=annotation(source, "replace") == "true",
        certificates=number(source, "certificates"),
        node=spec.get("nodeName", ""),
        address=status.get("podIP", ""),
        is_running="running" in main.get("state", {}),
        started=seconds_of(main.get("state", {}).get("running", {}).get("startedAt")),
        is_ready=ready.get("status") == "True",
        since=seconds_of(ready.get("lastTransitionTime") or metadata["creationTimestamp"]),
        is_terminating="deletionTimestamp" in metadata,
        is_finished=has_ended or status.get("phase") in ("Succeeded", "Failed"),
        obstacle=_shorten(_waiting_reason(conditions.get("PodScheduled", {}), containers)),
        restarts=main.get("restartCount", 0),
        exit_code=ended.get("exitCode"),
        error=_error_of(ended) or _shorten(status.get("message", "")),
    )


def _parse_archive_check(ended: Json) -> FolderReport | None:
    """Parse the termination message of the pod that checked the archive."""
    with suppress(msgspec.DecodeError):
        if ended.get("exitCode") == 0:
            return msgspec.json.decode(ended.get("message", ""), type=FolderReport)
    return None


def _last_termination(container: Json) -> Json:
    states = (container.get(each, {}).get("terminated") for each in ("state", "lastState"))
    return next(filter(None, states), {})


def _waiting_reason(scheduled: Json, containers: list[Json]) -> str:
    if scheduled.get("status") == "False":
        # Keep only the first sentence of the scheduler's message. The rest is about preemption and devices.
        return str(scheduled.get("message", "")).partition(". ")[0]
    for each in containers:
        waiting = each.get("state", {}).get("waiting", {})
        if waiting and waiting.get("reason") not in _ORDINARY_WAITS:
            return f"{waiting.get('reason')}: {waiting.get('message', '')}"
        ended = _last_termination(each)
        if each["name"] != MAIN_CONTAINER and ended and not each.get("ready"):
            return (
                f"container {each['name']} exited with code {ended['exitCode']}: {_error_of(ended)}"
            )
    return ""


def _error_of(ended: Json) -> str:
    """Extract the last error from the tail of a container's log, which can contain both JSON and plain text."""
    if not ended.get("exitCode"):
        return ""
    errors: list[Json] = []
    plain: list[str] = []
    for line in ended.get("message", "").splitlines():
        try:
            entry = json.loads(line)
            if entry["level"] in ("error", "critical"):
                errors.append(entry)
        except ValueError, TypeError, KeyError:
            # The kubelet may truncate the log in the middle of a JSON line.
            plain += [] if line.endswith("}") else [line]
    found = _join_lines(plain) or _cause_of(errors)
    return _shorten("it exceeded its memory limit" if ended.get("reason") == "OOMKilled" else found)


def _join_lines(lines: list[str]) -> str:
    """Join output lines into a single line, dropping any messages that the command printed before its error."""
    first = next((n for n, each in enumerate(lines) if each.startswith("Error: ")), 0)
    return " | ".join(filter(None, map(str.strip, lines[first:]))).removeprefix("Error: ")


def _cause_of(entries: list[Json]) -> str:
    """Return the last logged error that includes a cause, skipping the supervisor's subsequent shutdown message."""
    for key in ("detail", "error", "reason"):
        if found := [each for each in entries if key in each]:
            return f"{found[-1].get('event')}: {found[-1][key]}"
    return str(entries[-1].get("event", "")) if entries else ""


def _shorten(text: str) -> str:
    line = printable(" ".join(text.split()))
    return (
        line if len(line) <= _TEXT_MAX else f"{line[: _TEXT_MAX // 2]} … {line[-_TEXT_MAX // 2 :]}"
    )


def node_of(source: Json | None) -> Node:
    """Extract the fields that the rules need from a node."""
    if source is None:
        return Node(exists=False)
    ready: Json = next(
        (e for e in source["status"].get("conditions", ()) if e["type"] == "Ready"), {}
    )
    since = 0 if ready.get("status") == "True" else seconds_of(ready.get("lastTransitionTime"))
    zone = source["metadata"].get("labels", {}).get("topology.kubernetes.io/zone", "")
    return Node(unreachable_since=since, zone=zone)
