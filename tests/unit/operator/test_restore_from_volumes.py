"""Tests that retained volumes serve again only after a recovery from the latest of their logs."""

import pytest
from msgspec.structs import replace

from tests.simulation.operator import gitops
from tests.simulation.operator.run import check_reached
from tests.unit.operator.runs import DAY, actions_until, actions_within, ready
from zetcd.operator import actions as a
from zetcd.operator.spec import Point, Restore, Source


def after_a_restore(replicas=3):
    """Return a run that has restored its archive, the history that it left, and the request that undoes this."""
    run = ready(replicas=replicas)
    old, volumes = run.model.served, run.status["volumes"]
    run.edit(restore=Restore("oops"))
    run.settle()
    return run, old, Restore("undo", Source(volumes=volumes))


def run_until(run, condition):
    for _ in range(40):
        if condition():
            return
        run.one_pass()
    raise AssertionError(run.lines)


@pytest.mark.parametrize("replicas", [1, 3])
def test_an_undo_keeps_every_old_write_and_starts_above_the_replaced_cluster(replicas):
    run, old, undo = after_a_restore(replicas)
    writes, seen = old.writes, run.model.served.writes
    run.edit(restore=undo)
    (job,) = actions_until(run, kind=a.CreateJob)
    assert job.above >= seen
    assert run.model.write().forced_from is old
    assert old.writes == writes
    check_reached(run)


def test_a_volume_that_is_behind_is_not_the_survivor():
    run = ready()
    old, volumes = run.model.served, run.status["volumes"]
    behind = run.model.disks[run.model.claims["main-0-volume-1"].uid]
    run.edit(restore=Restore("oops"))
    run.settle()
    behind.writes, behind.is_recovering = 1, True
    run.edit(restore=Restore("undo", Source(volumes=volumes)))
    (job,) = actions_until(run, kind=a.CreateJob)
    assert job.claim.member != "main-0"
    assert run.model.write().writes > old.writes


def test_a_planned_move_keeps_the_history_and_all_volumes():
    run, old, undo = after_a_restore()
    run.edit(restore=replace(undo, bump_revision=0))
    assert actions_until(run, kind=(a.CreateJob, a.CreateClaim)) == []
    assert run.model.write() is old


def test_a_request_that_an_earlier_operator_has_carried_out_is_left_alone():
    run, old, undo = after_a_restore()
    run.edit(restore=replace(undo, bump_revision=0))
    run.settle()
    run.edit(restore=undo)
    assert actions_within(run, DAY, (a.CreateJob, a.DeletePod)) == []
    gitops.create_again(run, cascade="foreground")
    run.settle()
    assert run.model.write() is old


def test_a_new_resource_finishes_the_recovery():
    run, old, undo = after_a_restore()
    run.edit(restore=undo)
    run_until(run, lambda: "main-0" in run.model.pods)
    gitops.create_again(run, cascade="foreground")
    run.settle()
    assert run.model.write().forced_from is old


def test_volumes_without_a_quorum_wait_for_the_choice_of_a_survivor():
    run, old, undo = after_a_restore()
    run.edit(restore=undo)
    run_until(run, lambda: run.model.record.outdated_by)
    for name in ("main-0-volume-1", "main-1-volume-1"):
        del run.model.claims[name]
    assert actions_until(run, "QuorumLost", a.CreateJob) == []
    run.type_command(run.status["recoveryChoices"][-1]["command"])
    (job,) = actions_until(run, kind=a.CreateJob)
    assert job.above > old.writes
    assert run.model.write().forced_from is old


def test_removing_a_failed_request_does_not_bring_back_old_revisions():
    run, old, undo = after_a_restore()
    run.edit(restore=undo)
    run_until(run, lambda: "main-restore" in run.model.pods)
    run.model.change("main-restore", is_finished=True, exit_code=1, error="the disk is full")
    run.edit(restore=None)
    assert actions_until(run, "Stuck", a.CreatePod) == []
    assert "remove it" not in run.status["next"]
    run.model.remove_pod("main-restore")
    run.settle()
    assert run.model.write().forced_from is old


def test_the_job_runs_the_newer_release_if_the_volumes_were_last_used_by_an_older_one():
    run, _, undo = after_a_restore(replicas=1)
    run.edit(version="0.4.0")
    run.settle()
    run.edit(restore=undo)
    (job,) = actions_until(run, kind=a.CreateJob)
    assert job.template.version == "0.4.0"


def test_the_leader_runs_until_the_other_members_have_ended():
    run, _, undo = after_a_restore()
    run.edit(restore=undo)
    run_until(run, lambda: run.model.record.survivor)
    leader = run.model.record.survivor
    for _ in range(40):
        members = {name for name, pod in run.model.pods.items() if not pod.restore}
        run.performed.clear()
        run.one_pass()
        if any(isinstance(e, a.DeletePod) and e.pod.name == leader for e in run.performed):
            break
    assert members == {leader}


@pytest.mark.parametrize("at", [Point(time="2026-12-18T14:03:21Z"), Point()])
def test_a_point_that_is_not_found_after_an_undo_leads_to_the_earlier_histories(at):
    run, _, undo = after_a_restore()
    run.edit(restore=undo)
    run.settle()
    run.edit(restore=Restore("again", at=at))
    run_until(run, lambda: "main-restore" in run.model.pods)
    run.model.change("main-restore", is_finished=True, exit_code=1, error="that is too early")
    run.settle("Stuck")
    for advice in ("set from.cluster", "-c backup -- zetcd backup list"):
        assert (advice in run.status["next"]) == bool(at.time)
