"""Tests that a cluster older than 0.14.0 keeps running, but is restored and upgraded only by way of that release."""

import pytest
from msgspec.structs import replace

from tests.simulation.operator.run import check_reached
from tests.unit.operator.runs import actions_until, actions_within, lose_quorum, ready
from tests.wording import mentions
from zetcd.operator import actions as a
from zetcd.operator.decide import decide
from zetcd.operator.spec import Restore, Source, problem_of_version
from zetcd.operator.world import ObservedState, SpecRefusal

CHANGES = (a.CreateJob, a.CreateClaim, a.DeletePod, a.EvictPod)


def old_cluster(version):
    run = ready(version=version)
    defaults = ObservedState(now=0, name="", namespace="", uid="", spec=run.model.spec)
    run.model.oldest_restoring = defaults.oldest_restoring
    return run


def versions_of_jobs(run):
    return [each.template.version for each in actions_until(run, kind=a.CreateJob)]


def test_an_accepted_version_keeps_running_but_a_changed_spec_needs_a_newer_one():
    world = old_cluster("0.13.0").model.observe()
    world = replace(
        world, refusal=SpecRefusal("VersionNotSupported", problem_of_version(world.spec))
    )
    assert decide(world).status["state"] == "Ready"
    assert "next" not in decide(world).status
    changed = replace(world, spec=replace(world.spec, replicas=5))
    assert mentions(decide(changed).status["next"], "spec.version", "0.14.0")


@pytest.mark.parametrize("source", ["archive", "snapshot", "volumes", "survivor"])
def test_a_restore_waits_for_a_version_that_raises_the_revision(source):
    run = old_cluster("0.13.0")
    sources = {
        "archive": Source(),
        "snapshot": Source(snapshot="a.db", claim="files"),
        "volumes": Source(volumes=run.model.record.incarnation),
        "survivor": Source(survivor="main-0"),
    }
    if source == "survivor":
        lose_quorum(run)
    run.edit(restore=Restore("a", sources[source]))
    assert actions_within(run, 900, CHANGES) == []
    assert run.status["state"] == "Stuck"
    assert mentions(run.status["next"], "0.13.0", "spec.version", "0.14.0")
    run.edit(version="0.14.0")
    assert versions_of_jobs(run) == ["0.14.0"]
    check_reached(run)


def test_a_much_older_cluster_without_a_quorum_is_recovered_after_a_full_stop():
    run = old_cluster("0.9.0")
    lose_quorum(run)
    run.edit(restore=Restore("a", Source(survivor="main-0")))
    assert actions_within(run, 900, CHANGES) == []
    assert "spec.hibernated" in run.status["next"]
    run.edit(hibernated=True)
    run.settle("Hibernated")
    run.edit(version="0.15.0", hibernated=False)
    assert versions_of_jobs(run) == ["0.15.0"]
    check_reached(run)


def test_a_recovery_that_an_earlier_operator_has_begun_waits_too():
    run = old_cluster("0.13.0")
    lose_quorum(run)
    run.model.record = replace(run.model.record, survivor="main-0", restores=("a",))
    run.edit(restore=Restore("a", Source(survivor="main-0")))
    assert actions_within(run, 900, a.CreateJob) == []
    assert "0.14.0" in run.status["next"]
    run.edit(version="0.14.0")
    assert versions_of_jobs(run) == ["0.14.0"]


def test_kept_volumes_of_a_much_older_version_are_recovered_by_the_present_one():
    run = ready(version="0.12.0")
    old = run.model.record.incarnation
    for changes in ({"restore": Restore("a")}, {"version": "0.13.0"}, {"version": "0.14.0"}):
        run.edit(**changes)
        actions_until(run)
    run.model.oldest_restoring = "0.14.0"
    run.edit(restore=Restore("b", Source(volumes=old)))
    started = actions_until(run, kind=(a.CreatePod, a.CreateJob))
    assert {each.template.version for each in started} == {"0.14.0"}
    assert run.model.record.incarnation == old


def test_no_rollout_skips_the_last_release():
    run = old_cluster("0.13.0")
    run.edit(version="0.15.0")
    assert actions_within(run, 900, CHANGES) == []
    assert "one minor version at a time" in run.status["next"]
    run.edit(version="0.14.0")
    while "0.14.0" not in {each.version for each in run.model.pods.values()}:
        run.passes(2, 2)
    run.edit(version="0.15.0")
    run.passes(2, 2)
    assert run.model.record.accepted.version == "0.14.0"
