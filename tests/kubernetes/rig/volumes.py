"""A minimal volume provisioner that maintains a pool of empty volumes and deletes released ones.

local    the default class; a directory on one node that acts as a local disk
shared   a directory visible to all nodes, like a network file system; used for archives
"""

import secrets
import shutil
from collections import Counter

from tests.kubernetes.rig.downloads import locked

#: Number of spare volumes to maintain on each node and in the shared class.
_SPARE = 12
_SHARED = "shared"


def provide_volumes(rig):
    with locked(rig.directory / "volumes.lock"):
        volumes = rig.list("persistentvolumes", "--selector=rig")
        phases = {each["metadata"]["name"]: each["status"]["phase"] for each in volumes}
        if released := [name for name, phase in phases.items() if phase == "Released"]:
            rig.kubectl("delete", "persistentvolumes", "--wait=false", *released)
        for name in released:
            shutil.rmtree(_directory(rig, name), ignore_errors=True)
        spare = Counter(_place(name) for name, phase in phases.items() if phase == "Available")
        places = [_SHARED, *(each.name for each in rig.nodes())]
        new = [new_volume(rig, place) for place in places for _ in range(_SPARE - spare[place])]
        if new:
            rig.apply(_class("local", is_default=True), _class(_SHARED, is_default=False), *new)


def _place(name):
    return name.partition("-")[0]


def _directory(rig, name):
    below = _SHARED if _place(name) == _SHARED else f"{_place(name)}/lib/volumes"
    return rig.directory / below / name


def _class(name, *, is_default):
    default = {"storageclass.kubernetes.io/is-default-class": str(is_default).lower()}
    return {
        "apiVersion": "storage.k8s.io/v1",
        "kind": "StorageClass",
        "metadata": {"name": name, "annotations": default},
        "provisioner": "kubernetes.io/no-provisioner",
        "volumeBindingMode": "WaitForFirstConsumer",
    }


def new_volume(rig, place):
    name = f"{place}-{secrets.token_hex(4)}"
    _directory(rig, name).mkdir(parents=True)
    is_shared = place == _SHARED
    nodes = {"operator": "Exists"} if is_shared else {"operator": "In", "values": [place]}
    terms = [{"matchExpressions": [{"key": "kubernetes.io/hostname", **nodes}]}]
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": name, "labels": {"rig": place}},
        "spec": {
            "storageClassName": _SHARED if is_shared else "local",
            "capacity": {"storage": "100Gi"},
            "accessModes": ["ReadWriteOnce", *["ReadWriteMany"] * is_shared],
            "local": {"path": f"/rig/shared/{name}" if is_shared else f"/var/lib/volumes/{name}"},
            "nodeAffinity": {"required": {"nodeSelectorTerms": terms}},
        },
    }
