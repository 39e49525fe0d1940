"""Simulates the effects of Argo CD, Flux, Velero and kubectl on a resource and its namespace."""

from __future__ import annotations

from copy import deepcopy
from typing import NamedTuple

from msgspec.structs import replace

from tests.simulation.operator.calls import require
from zetcd.operator.spec import Spec
from zetcd.operator.world import Record


class Manifest(NamedTuple):
    spec: Spec
    #: A manifest exported under operator version 0.3.0 contains the operator's record as an annotation.
    annotation: Record | None = None


class NamespaceBackup(NamedTuple):
    manifest: Manifest
    claims: dict
    #: The pods, each paired with the action that created it.
    pods: list
    objects: dict
    secrets: dict
    #: The disk contents, keyed by claim name.
    disks: dict


def export(run):
    run.exports.append(Manifest(run.model.spec, run.random.choice([None, run.model.record])))


def _some_manifest(run):
    return run.random.choice([Manifest(run.model.spec, run.model.record), *run.exports])


def apply_export(run, manifest=None):
    require(manifest or run.exports, "nothing is exported")
    run.model.spec, run.model.annotation = manifest or run.random.choice(run.exports)


def replace_with_a_restore(run):
    """Request a restore with `kubectl replace`, which drops the annotations."""
    run.model.annotation = None
    run.order_restore()


def restore_and_apply(run):
    """Give a restore time to run, then have a tool apply a manifest from before or after the restore."""
    export(run)
    run.order_restore("good")
    run.passes(120, 10)
    run.random.choice([apply_export, create_again, lose_namespace])(run)


def come_from_0_3_0(run):
    """Put the resource and its claims in the state that operator version 0.3.0 would have left them in."""
    model = run.model
    require(model.record and not any(each.is_copy for each in model.claims.values()), "not now")
    require(
        not (model.record.survivor or model.record.outdated_by or model.record.skipped), "not now"
    )
    require(all(each.owner == model.uid for each in model.claims.values()), "not now")
    model.annotation, model.record = replace(model.record, copies=()), None
    marks = ("known_uid", "peer_url", "served", "restores", "skipped", "survivor", "version")
    unmarked = dict.fromkeys(marks, "")
    model.claims = {name: replace(each, **unmarked) for name, each in model.claims.items()}
    run.late.clear()
    _forget_orders(run)


def pause_and_retain(run):
    """Pause the resource and retain its volumes, as users do before moving it, and then recreate it."""
    run.edit(paused=True, storage=replace(run.model.spec.storage, when_deleted="Retain"))
    unrest, run.unrest = run.unrest, 0
    run.passes(6, 2)
    run.unrest = unrest
    run.watcher.check_retained()
    create_again(run, Manifest(replace(run.model.spec, paused=run.random.random() < 0.5)))


def _create(run, manifest):
    model = run.model
    model.uid, model.record, run.status = f"resource-{next(model.serial)}", None, {}
    model.spec, model.annotation = manifest


def _forget_orders(run):
    """Discard exported manifests that request a restore.

    Used restore ids are lost along with the record and the volumes, so a reapplied id would be treated as new.
    """
    run.exports = [each for each in run.exports if each.spec.restore is None]


def create_again(run, manifest=None, cascade=""):
    """Delete the resource and immediately recreate it."""
    model, manifest = run.model, manifest or _some_manifest(run)
    cascade = cascade or run.random.choice(["foreground", "background", "orphan"])
    run.say(f"> delete --cascade={cascade}")
    for name, claim in model.claims.items():
        is_lost = claim.is_lost or (claim.is_dependent and cascade != "orphan")
        model.claims[name] = replace(claim, is_lost=is_lost, is_dependent=False)
    if cascade != "orphan":
        model.objects, model.secrets = {}, {}
        for name in list(model.pods):
            model.change(name, is_terminating=True)
            if cascade == "foreground":
                model.remove_pod(name)
    if not any(model.has_served_data(each) for each in model.claims.values()):
        _forget_orders(run)
    _create(run, manifest)


def lose_namespace(run, manifest=None):
    """Delete everything except the archive, then reapply the resource."""
    model, manifest = run.model, manifest or _some_manifest(run)
    model.pods, model.processes, model.claims, model.objects, model.secrets = {}, {}, {}, {}, {}
    run.late.clear()
    _forget_orders(run)
    _create(run, manifest)


def back_up_namespace(run):
    model = run.model
    claims = {name: each for name, each in model.claims.items() if not each.is_lost}
    require(
        all(each.peer_url for each in claims.values()),
        "a copy of these cannot be told",
    )
    pods = (e for e in model.pods.values() if not (e.is_finished or e.is_terminating))
    run.namespace_backup = NamespaceBackup(
        Manifest(model.spec, model.record),
        claims,
        [(each, model.orders[each.uid]) for each in pods],
        dict(model.objects),
        dict(model.secrets),
        deepcopy({name: model.disks[each.uid] for name, each in claims.items()}),
    )


def restore_claims(run, volumes=""):
    """Restore missing claims from the backup, either with their data, as empty volumes, or not at all."""
    model, backup = run.model, run.namespace_backup
    require(backup, "there is no backup")
    require(not any(each.is_copy for each in model.claims.values()), "it is restored")
    volumes = volumes or run.random.choice(["data", "data", "empty", "none"])
    run.say(f"> claims: {volumes}")
    disks, mounted = deepcopy(backup.disks), {each.claim for each in model.pods.values()}
    for name, claim in backup.claims.items():
        if volumes != "none" and name not in {*model.claims, *mounted}:
            model.add_copy(claim, disks[name] if volumes == "data" else None)


def restore_namespace(run, volumes="", namespace=""):
    model, backup = run.model, run.namespace_backup
    require(backup, "there is no backup")
    lose_namespace(run, run.random.choice([backup.manifest, Manifest(model.spec)]))
    model.names = model.names._replace(namespace=namespace or model.names.namespace)
    model.objects, model.secrets = dict(backup.objects), dict(backup.secrets)
    restore_claims(run, volumes)
    for pod, order in backup.pods:
        model.add_copied_pod(pod, order)


def copy_namespace(run, volumes=""):
    """Copy the namespace and continue the run in the copy."""
    back_up_namespace(run)
    restore_namespace(run, volumes, f"copy-{next(run.model.serial)}")


def back_up_control_plane(run):
    """Return a function that reverts all objects to their present state, with their uids. No disk changes."""
    model = run.model
    spec, record = model.spec, model.record
    saved = {name: dict(getattr(model, name)) for name in ("pods", "claims", "objects", "secrets")}

    def restore(*, has_pods=True):
        model.spec, model.record = spec, record
        vars(model).update({name: dict(each) for name, each in saved.items()})
        model.pods = model.pods if has_pods else {}
        uids = {each.uid for each in model.pods.values()}
        model.processes = {uid: each for uid, each in model.processes.items() if uid in uids}
        # The kubelets start these pods again without the operator.
        model.copied_pods |= uids - set(model.processes)

    return restore


FAULTS = (
    *(export, export, export, apply_export, apply_export, *[replace_with_a_restore] * 3),
    *(create_again, create_again, pause_and_retain, lose_namespace, *[restore_and_apply] * 2),
    *(back_up_namespace, back_up_namespace, restore_claims, restore_namespace, copy_namespace),
    come_from_0_3_0,
)
