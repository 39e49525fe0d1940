"""Tests that rolling updates take into account the repairs, formats and logins that members report."""

import pytest
from msgspec.structs import replace

from tests.simulation.operator import faults
from tests.simulation.operator.run import SPEC, Run, check_reached
from tests.unit.operator.runs import DAY, actions_until, actions_within, ready
from tests.wording import mentions
from zetcd.health.verdict import Finding, Severity
from zetcd.operator import actions as a
from zetcd.operator.decide import decide
from zetcd.operator.spec import Auth, SecretKey, Tls, problem_of_version

AUTH = Auth(SecretKey("root"))
LOSSES = (a.CreateClaim, a.RemoveMember)


def test_releases_with_the_same_formats_follow_each_other_at_once():
    run = ready(version="0.4.0")
    for version in ("0.5.0", "0.4.0"):
        run.edit(version=version)
        assert len(actions_within(run, 900, a.EvictPod)) == 3


@pytest.mark.parametrize("typed_first", ["0.13.0", "0.31.0"])
def test_releases_are_skipped_only_through_a_full_stop(typed_first):
    run = ready()
    run.edit(version="0.13.0")
    assert actions_within(run, 900, (a.EvictPod, a.DeletePod)) == []
    assert "spec.hibernated" in run.status["next"]
    run.edit(version=typed_first, hibernated=True)
    assert actions_within(run, 900, a.DeletePod) == []
    run.edit(version="0.3.0")
    run.settle("Hibernated")
    for version in (typed_first, "0.13.0"):
        run.edit(version=version)
        assert actions_within(run, 60, a.CreatePod) == []
    run.edit(hibernated=False)
    started = actions_within(run, 900, (a.CreatePod, *LOSSES))
    assert [each.template.version for each in started] == ["0.13.0"] * 3
    check_reached(run)
    run.edit(hibernated=True)
    run.settle("Hibernated")
    run.edit(version="0.9.0", hibernated=False)
    assert actions_within(run, 900, a.CreatePod) == []


def test_a_version_that_is_too_old_can_only_be_hibernated():
    assert "spec.hibernated" in problem_of_version(replace(SPEC, version="0.13.0"))
    assert not problem_of_version(replace(SPEC, version="0.4.0", hibernated=True))
    assert not problem_of_version(replace(SPEC, version="0.14.0"))


def set_back_late(replicas):
    run = ready(replicas=replicas, backup=None)
    run.edit(version="0.4.0")
    while not run.model.served.needs_version:
        run.one_pass()
    run.edit(version="0.3.0")
    return run


@pytest.mark.parametrize("replicas", [1, 3])
def test_a_roll_back_to_older_formats_restarts_nothing(replicas):
    run = set_back_late(replicas)
    assert actions_within(run, DAY, (a.EvictPod, a.DeletePod)) == []
    assert (run.status["state"], "0.4.0" in run.status["next"]) == ("Stuck", True)
    run.follow_advice()
    assert actions_until(run, kind=LOSSES) == []
    check_reached(run)
    assert not any(each.later_version for each in run.model.claims.values())


@pytest.mark.parametrize(("replicas", "lost_pods"), [(1, 1), (3, 1), (3, 3)])
def test_a_version_that_was_set_back_too_late_costs_no_volume(replicas, lost_pods):
    run = set_back_late(replicas)
    for name in list(run.model.pods)[:lost_pods]:
        run.model.remove_pod(name)
    assert actions_within(run, 60, LOSSES) + actions_within(run, DAY, LOSSES) == []
    assert (run.status["state"], "0.4.0" in run.status["next"]) == ("Stuck", True)
    run.follow_advice()
    assert actions_until(run, kind=LOSSES) == []
    assert run.status["version"] == "0.4.0"


@pytest.mark.parametrize("tls", [Tls("Disabled"), Tls(client_auth=False), Tls()])
def test_a_new_cluster_serves_only_with_authentication(tls):
    run = Run(replace(SPEC, tls=tls, auth=AUTH))
    while run.model.served is None:
        run.one_pass()
    assert run.model.served.root_secret
    assert actions_until(run, kind=a.EnableAuth) == []
    check_reached(run)


def test_imported_data_with_a_root_password_asks_for_its_secret():
    run = ready(tls=Tls("Disabled"), replicas=1)
    run.model.served.root_secret = "root"
    for auth, named in ((None, "auth.rootPassword"), (Auth(SecretKey("wrong")), "wrong")):
        run.edit(replicas=3, auth=auth)
        run.settle("Stuck")
        assert named in run.status["next"]
    run.edit(auth=AUTH)
    assert actions_until(run, kind=a.EnableAuth) == []
    check_reached(run)


def test_an_update_that_locks_the_operator_out_stops_and_can_be_taken_back():
    run = ready()
    run.model.served.root_secret = "root"
    run.edit(tls=Tls(client_auth=False))
    assert len(actions_within(run, DAY, a.EvictPod)) == 1
    run.edit(tls=Tls())
    run.settle()
    check_reached(run)


def test_a_disputed_archive_does_not_count_as_a_backup():
    world = ready().model.observe()
    findings = (Finding("backup-disputed", Severity.CRITICAL, "text"),)
    answers = {
        n: replace(e, verdict=replace(e.verdict, findings=findings))
        for n, e in world.answers.items()
    }
    conditions = decide(replace(world, answers=answers)).status["conditions"]
    assert next(e["reason"] for e in conditions if e["type"] == "BackedUp") == "Disputed"


def test_the_member_that_stops_an_update_is_named_beside_another_that_is_stuck():
    run = ready(replicas=5)
    faults.crash_loop(run, "main-1")
    run.edit(version="0.4.0")
    run.passes(120)
    faults.fail(run, "main-4", 137, "it ran out of memory")
    assert actions_within(run, 900, LOSSES) == []
    assert run.status["state"] == "Stuck"
    assert mentions(run.status["next"], "main-4", "out of memory", "revert the spec", "main-1")


def test_a_member_that_waits_for_a_version_does_not_hide_the_one_that_stops_the_update():
    run = set_back_late(3)
    run.model.remove_pod("main-0")
    run.passes(120)
    faults.crash_loop(run, "main-1")
    run.edit(version="0.4.0")
    run.passes(900)
    assert mentions(run.status["next"], "the update has stopped", "main-1")


def all_waiting_for_the_new_release():
    run = set_back_late(3)
    for name in list(run.model.pods):
        run.model.remove_pod(name)
    run.passes(120)
    return run


def test_members_that_wait_for_the_new_release_are_named_and_get_it_with_a_new_pod():
    run = all_waiting_for_the_new_release()
    faults.crash_loop(run, "main-0")
    run.edit(version="0.4.0")
    assert actions_within(run, 900, LOSSES) == []
    assert mentions(run.status["next"], "main-1", "main-2", "the update has stopped", "main-0")
    assert run.status["next"].startswith("there is no leader")
    assert run.status["next"].endswith("delete pod main-1 main-2")
    run.restart_waiting_members()
    run.passes(120)
    assert run.model.served.leader
    assert not any(each in run.status["next"] for each in ("delete pod", "no leader"))


def test_waiting_members_get_the_new_release_after_they_were_assigned_the_old_one():
    run = all_waiting_for_the_new_release()
    faults.crash_loop(run, "main-0")
    run.edit(version="0.4.0", image=faults.BAD_IMAGE)
    run.passes(300)
    assert "delete pod" not in run.status["next"]
    for name in ("main-1", "main-2"):
        faults.delete_pod(run, name)
    run.passes(300)
    run.edit(version="0.3.0", image="")
    run.passes(300)
    run.edit(version="0.4.0")
    assert actions_within(run, 900, LOSSES) == []
    assert "annotate pvc" in run.status["next"]
    run.restart_waiting_members()
    run.passes(120)
    assert run.model.served.leader


def test_a_version_that_was_set_back_too_late_hides_no_member():
    run = set_back_late(5)
    faults.cut_node(run, "main-4")
    for name in ("main-0", "main-1"):
        run.model.remove_pod(name)
    assert actions_within(run, 900, LOSSES) == []
    assert mentions(run.status["next"], "main-4 is unreachable", "main-0, main-1")
    assert run.status["next"].endswith("Set spec.version to 0.4.0")


def test_several_members_that_stop_an_update_do_not_hide_a_full_disk():
    run = ready(replicas=5)
    run.edit(version="0.4.0")
    pods = run.model.pods
    while len(updated := [n for n, e in pods.items() if e.version == "0.4.0" and e.is_ready]) < 2:
        run.one_pass(5)
    for name in updated:
        faults.fail(run, name, 137, "it ran out of memory")
    faults.fail(run, "main-4", 5, "No space left on device")
    run.passes(300, 10)
    assert pods["main-4"].version == "0.3.0"
    assert mentions(run.status["next"], "main-4", "No space left", "revert the spec")
    assert all(mentions(run.status["next"], name) for name in updated)


@pytest.mark.parametrize("has_lost_node", [False, True])
def test_damage_that_both_versions_reject_leads_to_the_recovery_choices(has_lost_node):
    run = ready(replicas=3 if has_lost_node else 1)
    faults.fail(run, "main-0")
    if has_lost_node:
        faults.delete_node(run, "main-2")
    run.edit(version="0.4.0")
    assert actions_within(run, 900, LOSSES) == []
    assert "revert the spec. main-0" in run.status["next"]
    run.edit(version="0.3.0")
    assert actions_within(run, 900, LOSSES) == []
    assert run.status["state"] == "QuorumLost"
    assert run.status["recoveryChoices"]


def damaged_after_the_switch_of_formats(replicas, damaged):
    run = ready(replicas=replicas)
    run.edit(version="0.4.0")
    while not run.model.served.needs_version:
        run.one_pass()
    for number in range(damaged):
        faults.fail(run, f"main-{number}")
    assert actions_within(run, 900, LOSSES) == []
    return run


def test_damage_during_an_update_that_cannot_be_reverted_is_a_lost_quorum():
    assert damaged_after_the_switch_of_formats(3, 2).status["state"] == "QuorumLost"


@pytest.mark.parametrize("is_reverted", [False, True])
@pytest.mark.parametrize(("replicas", "damaged"), [(3, 1), (5, 2)])
def test_the_advice_for_a_damaged_minority_completes_the_update(replicas, damaged, is_reverted):
    run = damaged_after_the_switch_of_formats(replicas, damaged)
    if is_reverted:
        run.edit(version="0.3.0")
        assert actions_within(run, 900, LOSSES) == []
        run.follow_advice()
        assert actions_within(run, 900, LOSSES) == []
    for _ in range(damaged):
        assert "delete pvc" in run.status["next"]
        run.follow_advice()
        assert len(actions_within(run, 900, LOSSES)) == 1
    assert (run.status["state"], run.status["version"]) == ("Ready", "0.4.0")


def test_the_version_that_repaired_files_need_is_not_forgotten():
    run = damaged_after_the_switch_of_formats(1, 1)
    run.edit(version="0.3.0")
    assert actions_within(run, 900, LOSSES) == []
    assert "0.4.0" in run.status["recoveryChoices"][-1]["way"]
    run.model.disk_of(run.model.pods["main-0"]).failure = None
    run.edit(version="0.4.0")
    assert actions_within(run, 900, LOSSES) == []
    assert run.status["state"] == "Ready"
    assert not any(each.rejected_by for each in run.model.claims.values())
