"""Tests that members do not run on outdated volumes after the control plane was restored from a backup."""

import pytest
from msgspec.structs import replace

from tests.simulation.operator import faults, gitops
from tests.simulation.operator.run import check_reached
from tests.simulation.operator.store import History
from tests.unit.operator.runs import DAY, actions_until, actions_within, lose_quorum, ready
from zetcd.operator import actions as a
from zetcd.operator.spec import Point, Restore, Source
from zetcd.operator.world import ARCHIVE_CHECK


def restore_archive(run):
    run.edit(restore=Restore("oops", at=Point(mark="good")))
    run.settle()


def force_survivor(run):
    lose_quorum(run)
    run.edit(restore=Restore("oops", Source(survivor="main-0")))
    run.settle()


def stop_everything(run):
    for name in list(run.model.pods):
        run.model.remove_pod(name)


def way(run, beginning):
    (found,) = [each for each in run.status["next"].split(" To ") if each.startswith(beginning)]
    return found


def assert_waits(run):
    assert actions_until(run, "Stuck", a.CreatePod) == []
    assert actions_within(run, 2 * DAY, (a.CreatePod, a.DeleteClaim, a.CreateCheck)) == []
    assert not run.model.pods


@pytest.mark.parametrize("has_pods", [False, True])
@pytest.mark.parametrize("recover", [restore_archive, force_survivor])
def test_a_later_cluster_in_the_archive_is_offered_instead_of_the_old_volumes(recover, has_pods):
    run = ready()
    revert = gitops.back_up_control_plane(run)
    recover(run)
    run.passes(60)
    newest = run.model.served
    revert(has_pods=has_pods)
    assert_waits(run)
    run.choose(way(run, "restore"))
    run.settle()
    check_reached(run)
    assert run.model.served.writes >= newest.writes


def test_the_old_volumes_are_used_on_request():
    run = ready()
    old, revert = run.model.served, gitops.back_up_control_plane(run)
    restore_archive(run)
    revert(has_pods=False)
    assert_waits(run)
    run.choose(way(run, "continue"))
    # The user has accepted the older data.
    run.model.served = old
    run.settle()
    assert run.model.write() is old


@pytest.mark.parametrize("chosen", ["switch", "continue"])
def test_newer_volumes_are_neither_ignored_nor_deleted(chosen):
    run = ready(backup=None)
    old, spec, record = run.model.served, run.model.spec, run.model.record
    run.order_restore("")
    run.settle()
    newest = run.model.served
    run.model.spec, run.model.record = spec, record
    assert actions_until(run, "Stuck", (a.CreatePod, a.DeletePod)) == []
    assert actions_within(run, 2 * DAY, a.DeleteClaim) == []
    run.choose(way(run, chosen))
    run.settle()
    assert run.model.write().forced_from is (newest if chosen == "switch" else old)


def test_a_cluster_that_is_up_to_date_starts_after_one_check_whatever_was_archived_before():
    run = ready()
    restore_archive(run)
    faults.undo(run)
    run.settle()
    run.passes(60)
    stop_everything(run)
    assert len(actions_until(run, kind=a.CreateCheck)) == 1
    check_reached(run)


def test_a_cluster_that_shares_the_archive_keeps_no_member_down():
    run = ready()
    model, other = run.model, History(999, 999, {})
    model.began[other] = model.now - DAY
    stop_everything(run)
    model.archived[other] = model.now + 60
    run.settle()
    check_reached(run)


def test_a_rolling_restart_needs_no_check():
    run = ready()
    run.edit(config="max-txn-ops = 256")
    assert actions_until(run, kind=a.CreateCheck) == []


@pytest.mark.parametrize("outcome", [{"is_finished": True, "exit_code": 1}, {"node": "cut-off"}])
def test_a_check_that_fails_or_hangs_keeps_no_member_down(outcome):
    run = ready()
    model = run.model
    model.nodes["cut-off"] = replace(model.nodes["node0"], unreachable_since=model.now)
    stop_everything(run)
    for _ in range(30):
        run.one_pass(2)
        for pod in [each for each in model.pods.values() if each.restore == ARCHIVE_CHECK]:
            model.change(pod.name, **outcome)
    assert model.write() is not None
