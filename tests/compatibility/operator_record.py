"""A sample of the annotation in which the operator persists its state, using every part of the spec.

When run as a script, this module prints the annotation and the digest of the pod template. `record.py` runs it against
a released version.
"""

from __future__ import annotations

import json

import msgspec

from zetcd.operator import spec as s
from zetcd.operator.world import Record

_SECRET = s.SecretName("secret")
SPEC = s.Spec(
    "0.3.0",
    s.Storage("8Gi", "fast", "Delete", "1h"),
    image="example.org/zetcd:0.3.0",
    replicas=5,
    quota="1Gi",
    config="snapshot-count = 100",
    tls=s.Tls("Disabled", 2, ("etcd.example.org",)),
    encryption=s.Encryption(_SECRET),
    native=s.Native(_SECRET),
    pod=s.PodSettings({"a": "b"}, priority_class_name="high", image_pull_secrets=(_SECRET,)),
    spread=s.Spread("Preferred", "Disabled"),
    backup=s.Backup("s3://bucket/prod", credentials=_SECRET, recipients=("age1",), every="1s"),
    restore=s.Restore("first", s.Source("s3://bucket/old"), s.Point(revision=7)),
)
RECORD = Record(
    "uid",
    "ab12",
    SPEC,
    s.template_of(SPEC, "cd34"),
    True,
    5,
    "c1",
    ("first",),
    "main-1",
    9,
    "Replacing",
)

if __name__ == "__main__":
    annotation = msgspec.json.encode(RECORD).decode()
    print(json.dumps({"annotation": annotation, "digest": RECORD.applied.digest}))
