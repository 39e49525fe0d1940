"""Reads a spec from standard input and prints the objects that the operator creates for it.

This script must work with the code of every release.
"""

import json
import sys

import msgspec

from zetcd.operator import manifests
from zetcd.operator.actions import CreatePod
from zetcd.operator.names import Names
from zetcd.operator.spec import Spec, bytes_of, template_of
from zetcd.operator.world import Claim


def objects_for(fields):
    spec = msgspec.convert(fields, Spec)
    names = Names.of("main", "team", spec.tls)
    specs = manifests.services(names, spec)
    specs |= manifests.budget(names, 2)
    owner = manifests.Owner(names, "uid", "example.org/zetcd")
    storage = {"size": bytes_of(spec.storage.size), "class_name": spec.storage.class_name}
    claim = Claim(name="claim", member="main-0", incarnation="ab12", **storage)
    return {f"{kind}/{name}": {"spec": each} for (kind, name), each in specs.items()} | {
        "PersistentVolumeClaim/claim": manifests.claim(owner, claim),
        "Pod/main-0": manifests.member_pod(owner, CreatePod(claim, template_of(spec), ())),
    }


if __name__ == "__main__":
    print(json.dumps(objects_for(json.load(sys.stdin))))
