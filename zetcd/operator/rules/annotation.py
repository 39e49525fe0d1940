"""Migrates the state record that the 0.3.0 operator stored in a resource annotation.

Users' tools can drop the annotation or restore a stale copy of it, so later versions of the operator store the record
in the resource's status instead.
"""

from __future__ import annotations

from msgspec.structs import replace

from zetcd.operator.actions import DropAnnotation, State, Step, step
from zetcd.operator.cluster import Cluster
from zetcd.operator.rules.volumes import outdated_by_in, survivor_in, used_ids
from zetcd.operator.world import ObservedState, Record


def from_annotation(observed: ObservedState, found: Record, derived: Record) -> Record | None:
    """Return the record stored in the annotation, or None if the record is out of date.

    Missing fields are filled in from ``derived``, the record reconstructed from the volumes.
    """
    claims = [each for each in observed.claims if each.member_id]
    if claims and all(e.superseded for e in claims if e.incarnation == found.incarnation):
        return None
    is_known = bool(found.restores) and found.restores[-1] in used_ids(claims)
    return replace(
        found,
        founded=found.founded or derived.founded,
        restores=used_ids(claims, *found.restores),
        survivor=survivor_in(observed, found.incarnation) or ("" if is_known else found.survivor),
        outdated_by=outdated_by_in(observed, found.incarnation),
    )


def drop_annotation(cluster: Cluster) -> Step | None:
    """Remove the annotation, which would otherwise be read again as a stale record if the status is lost."""
    if cluster.world.annotation is None:
        return None
    text = "remove the zetcd.dev/record annotation; you should also remove it from your manifest"
    return step(State.UPDATING, text, DropAnnotation())
