"""Tests that retained volumes serve again only after a recovery from the latest of their logs."""

import pytest
from msgspec.structs import replace

from tests.simulation.operator import faults, gitops
from tests.simulation.operator.run import SPEC, check_reached
from tests.unit.offline.damaged_log import LAST, LOG, damage_entry
from tests.unit.offline.stopped_member import files_of, members_of, surveyed
from tests.unit.operator.runs import DAY, actions_until, actions_within, ready
from tests.unit.operator.sample_objects import CLAIM, OWNER, as_the_kubelet_runs_it, stored
from zetcd.commands.zetcdutl.main import run as zetcdutl
from zetcd.config import parse_config
from zetcd.errors import ExitCode
from zetcd.operator import actions as a
from zetcd.operator import manifests
from zetcd.operator.effects import facts
from zetcd.operator.names import DATA_PATH
from zetcd.operator.spec import Native, Point, Restore, SecretName, Source, template_of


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
    assert job.accepts_loss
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


@pytest.mark.parametrize("replicas", [1, 3])
def test_no_client_reaches_the_old_data_at_a_members_own_url(replicas):
    run, old, undo = after_a_restore(replicas)
    run.edit(restore=undo)
    reached = [None]
    while not (reached[-1] and reached[-1].forced_from):
        assert len(reached) < 40, run.lines
        run.one_pass()
        reached.append(run.model.write(is_direct=True))
    assert old not in reached


def test_a_closed_member_listens_for_no_client_but_still_for_peers_and_probes():
    template = replace(template_of(SPEC), native=Native(SecretName("keys")))
    pod = manifests.member_pod(OWNER, a.CreatePod(CLAIM, template, ("main-1",), is_closed=True))
    config = parse_config(pod["metadata"]["annotations"]["zetcd.dev/config"])
    assert config.etcd_api_urls() == ("https://127.0.0.1:2383",)
    assert config.gateway.native_processes == 0
    assert config.listen_peer_urls == ("https://0.0.0.0:2380",)
    assert config.listen_metrics_urls == ("http://0.0.0.0:2381",)
    assert facts.pod_of(stored(pod)).is_closed


def test_a_planned_move_opens_the_members_that_an_earlier_request_has_closed():
    run, old, undo = after_a_restore()
    run.edit(restore=undo)
    run_until(run, lambda: "main-0" in run.model.pods)
    run.watcher.spent.add(undo.id)
    run.edit(restore=replace(undo, id="move", bump_revision=0))
    run.settle()
    assert run.model.write() is old


def next_job(run):
    """Run the operator until it creates a job, and return that action."""
    run.performed.clear()
    run_until(run, lambda: any(isinstance(each, a.CreateJob) for each in run.performed))
    return next(each for each in run.performed if isinstance(each, a.CreateJob))


def force(job, files):
    """Run the job's command on a member's files, and return its exit code."""
    (container,) = manifests.job_pod(OWNER, job)["spec"]["containers"]
    words = as_the_kubelet_runs_it(container)
    arguments = words[words.index("zetcdutl") + 1 :]
    return zetcdutl([each.replace(DATA_PATH, str(files.paths.data_dir)) for each in arguments])


@pytest.fixture
def refused(tmp_path, capsys):
    """Return an undo whose job has met a damaged log, the history to return to, and the damaged files."""
    run, old, undo = after_a_restore()
    run.edit(restore=undo)
    files = files_of(tmp_path, LOG, commit=LAST)
    damage_entry(files, 41)
    code = force(next_job(run), files)
    assert code == ExitCode.CORRUPTION
    error = capsys.readouterr().err.strip()
    run.model.change("main-restore", is_finished=True, exit_code=code, error=error)
    assert actions_until(run, "Stuck", (a.CreatePod, a.CreateJob)) == []
    return run, old, files


def test_an_elected_survivor_loses_damaged_entries_only_on_request(refused):
    run, _, files = refused
    _, _, accept = run.status["next"].partition("accept the loss of at least 20 committed entries")
    run.type_command(accept)
    assert force(next_job(run), files) == 0
    assert surveyed(files).is_intact
    run.settle()
    check_reached(run)


def test_the_other_members_can_take_the_place_of_a_damaged_survivor(refused):
    run, old, _ = refused
    damaged = run.model.record.survivor
    run.model.disk_of(run.model.pods["main-restore"]).failure = (4, "the log is damaged")
    run.type_command(run.status["next"])
    (job,) = actions_until(run, kind=a.CreateJob)
    assert (job.claim.member != damaged, job.accepts_loss) == (True, False)
    assert run.model.write().writes > old.writes


def test_an_elected_survivor_with_an_intact_log_needs_no_consent(tmp_path):
    run, _, undo = after_a_restore()
    run.edit(restore=undo)
    files = files_of(tmp_path, LOG, commit=LAST)
    assert force(next_job(run), files) == 0
    assert len(members_of(files).voters) == 1


def advice_after_the_node_is_deleted(run):
    """Delete the node that holds the next job's volume, and return the job and the operator's advice."""
    job = next_job(run)
    run.model.pods["main-restore"] = replace(run.model.pods["main-restore"], node="")
    del run.model.nodes[run.model.disks[job.claim.uid].node]
    run.passes(60, 5)
    assert "cannot start" in run.status["next"]
    return job, run.status["next"]


def test_the_advice_for_a_job_that_cannot_start_leads_to_another_leader():
    run, old, undo = after_a_restore()
    run.edit(restore=undo)
    job, advice = advice_after_the_node_is_deleted(run)
    assert "new volume" not in advice
    assert job.claim.name in advice
    run.type_command(advice)
    assert next_job(run).claim != job.claim
    run.settle()
    assert run.model.write().forced_from is old


def test_the_advice_for_a_chosen_survivor_whose_job_cannot_start_names_the_others():
    run = ready(replicas=5)
    for name in ("main-2", "main-3", "main-4"):
        faults.lose_volume(run, name)
    run.settle("QuorumLost")
    run.edit(restore=Restore("first", Source(survivor="main-0")))
    job, advice = advice_after_the_node_is_deleted(run)
    assert job.accepts_loss
    assert "set from.survivor to main-1." in advice
    assert advice.endswith("kubectl -n prod delete pod main-restore")
    run.edit(restore=Restore("second", Source(survivor="main-1")))
    assert [each.claim.member for each in actions_until(run, kind=a.CreateJob)] == ["main-1"]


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
