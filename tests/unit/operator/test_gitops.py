"""Tests for how the operator reacts when external tools replace, delete, restore or copy a resource."""

import pytest
from msgspec.structs import replace

from tests.simulation.operator import faults, gitops
from tests.simulation.operator.gitops import Manifest
from tests.simulation.operator.model import BAD_IMAGE
from tests.simulation.operator.run import SPEC, Run, check_reached
from tests.simulation.operator.store import History
from tests.unit.operator.runs import DAY, actions_until, actions_within, lose_quorum, ready
from tests.wording import mentions
from zetcd.operator import actions as a
from zetcd.operator.spec import Point, Restore, Source, Tls

STARTS = (a.CreatePod, a.CreateJob, a.CreateClaim, a.DeleteClaim)
IMPORT = Restore("import", Source(snapshot="etcd.db", claim="files"))
MARK = Restore("oops", at=Point(mark="good"))


@pytest.fixture
def run():
    return ready(replicas=1)


def restored(run, order):
    """Perform a restore and return the history that the cluster serves afterward."""
    before = run.model.served
    run.edit(restore=order)
    run.settle()
    assert run.model.write() is not before
    return run.model.served


def held(run):
    """Assert that the operator reaches the Stuck state without starting anything, and return its advice."""
    assert actions_until(run, "Stuck", STARTS) == []
    return run.status["next"]


def take(run, way):
    """Carry out one of the options that the operator suggests as the next step (NEXT)."""
    (chosen,) = [each for each in run.status["next"].split(" To ") if each.startswith(way)]
    run.choose(chosen)
    run.settle()
    check_reached(run)


@pytest.mark.parametrize("cascade", ["foreground", "background", "orphan"])
def test_a_resource_that_is_created_again_has_its_data_and_repeats_no_restore(run, cascade):
    first, newest = run.status["volumes"], restored(run, IMPORT)
    gitops.create_again(run, cascade=cascade)
    assert actions_until(run, kind=(a.CreateJob, a.CreateClaim)) == []
    assert run.model.write() is newest
    assert actions_within(run, 2 * DAY, a.DeleteClaim) == []
    assert [(e["volumes"], e["until"]) for e in run.status["keptVolumes"]] == [
        (first, "you delete them")
    ]


def test_a_new_order_that_comes_with_the_resource_is_carried_out(run):
    gitops.create_again(run, Manifest(replace(run.model.spec, restore=IMPORT)), "foreground")
    run.settle()
    assert run.model.write().order == "import"


def test_an_exported_manifest_changes_no_volumes_and_repeats_no_restore(run):
    before = Manifest(run.model.spec, run.model.record)
    restored(run, MARK)
    between = Manifest(run.model.spec, run.model.record)
    newest = restored(run, IMPORT)
    for manifest in (before, between):
        gitops.apply_export(run, manifest)
        assert {type(each) for each in actions_until(run)} == {a.Save, a.DropAnnotation}
        assert run.model.write() is newest


def test_an_old_manifest_does_not_replace_the_authority_again(run):
    def authorities_for(number, seconds=4 * DAY):
        run.edit(tls=Tls(authority=number))
        return [each.generation for each in actions_within(run, seconds, a.NewAuthority)]

    assert [authorities_for(each) for each in (2, 1, 2, 3)] == [[2], [], [], [3]]
    # A certificate authority that is replaced because of its age keeps its generation number.
    run.edit(tls=Tls(authority=1))
    run.model.now += 3300 * DAY
    assert [authorities_for(each) for each in (1, 3)] == [[3], []]


@pytest.mark.parametrize("cascade", ["foreground", "background", "orphan"])
def test_a_resource_that_is_created_again_skips_no_minor_version(run, cascade):
    served, old = run.model.served, Manifest(run.model.spec)
    gitops.create_again(run, Manifest(replace(old.spec, version="0.5.0")), cascade)
    run.model.tick(1)
    assert "version 0.5.0 cannot run alongside 0.3.0" in held(run)
    for version in ("0.4.0", "0.5.0"):
        run.edit(version=version)
        run.settle()
    assert run.model.write() is served
    gitops.create_again(run, old, cascade)
    assert "version 0.3.0 cannot run alongside 0.5.0" in held(run)


@pytest.mark.parametrize("cascade", ["", "foreground", "orphan"])
@pytest.mark.parametrize(("replicas", "image"), [(1, ""), (3, ""), (3, "zetcd:old")])
def test_an_old_manifest_whose_version_refuses_the_data_costs_no_volume(cascade, replicas, image):
    run = ready(version="0.4.0", replicas=replicas)
    for disk in run.model.disks.values():
        disk.needs_version = "0.4.0"
    run.edit(version="0.3.0", image=image)
    if cascade:
        gitops.create_again(run, Manifest(run.model.spec), cascade)
    assert actions_within(run, DAY, a.CreateClaim) == []
    text = run.status["next"].removeprefix("there is no leader, so writes fail; ")
    assert text.startswith("the update has stopped")
    run.edit(version="0.4.0", image="")
    assert actions_until(run, kind=a.CreateClaim) == []


def test_a_version_that_has_never_run_is_no_step_to_the_next_one(run):
    manifest = Manifest(replace(run.model.spec, version="0.4.0", image=BAD_IMAGE))
    gitops.create_again(run, manifest, "foreground")
    run.passes(60)
    run.edit(version="0.5.0", image="")
    run.passes(10)
    assert "version 0.5.0 cannot run alongside 0.3.0" in run.status["next"]


def test_a_claim_whose_version_was_edited_by_hand_stops_nothing(run):
    claims = run.model.claims
    run.model.claims = {name: replace(each, version="latest") for name, each in claims.items()}
    gitops.create_again(run, cascade="foreground")
    run.settle()
    assert [each.version for each in run.model.claims.values()] == ["0.3.0"]


def test_an_order_for_volumes_skips_no_minor_version(run):
    gitops.back_up_namespace(run)
    gitops.restore_namespace(run, "data")
    run.edit(version="0.5.0")
    run.type_command(held(run).split(" To ")[1])
    assert "version 0.5.0 cannot run alongside 0.3.0" in held(run)
    run.edit(version="0.4.0")
    run.settle()
    check_reached(run)


@pytest.mark.parametrize("is_annotated", [False, True])
def test_a_lost_record_is_derived_from_the_claims_and_not_from_an_old_annotation(run, is_annotated):
    old = run.model.record
    restored(run, MARK)
    restored(run, IMPORT)
    record, run.model.record = run.model.record, None
    run.model.annotation = old if is_annotated else None
    assert {type(each) for each in actions_until(run)} <= {a.Save, a.DropAnnotation}
    assert replace(run.model.record, served=None) == replace(record, served=None)


def test_the_cluster_of_the_operator_of_0_3_0_is_taken_over_without_a_restart(run):
    newest, record = restored(run, IMPORT), run.model.record
    gitops.come_from_0_3_0(run)
    assert {type(each) for each in actions_until(run)} == {a.Save, a.DropAnnotation, a.MarkClaim}
    assert (run.model.record, run.model.annotation) == (record, None)
    gitops.create_again(run, cascade="foreground")
    run.settle()
    assert run.model.write() is newest


def test_volumes_that_the_operator_of_0_3_0_has_left_are_taken_only_on_request(run):
    newest = restored(run, IMPORT)
    gitops.come_from_0_3_0(run)
    gitops.create_again(run, Manifest(run.model.spec), "foreground")
    assert "named main. To reuse" in held(run)
    take(run, "reuse these volumes")
    assert run.model.served.forced_from is newest


def test_an_order_whose_age_cannot_be_told_is_skipped_and_that_is_said(run):
    gitops.come_from_0_3_0(run)
    gitops.apply_export(run, Manifest(replace(run.model.spec, restore=IMPORT)))
    assert held(run).startswith("restore import was skipped")


def test_volumes_from_before_a_restore_are_taken_only_on_request(run):
    restored(run, MARK)
    faults.lose_volume(run, "main-1")
    gitops.create_again(run, Manifest(replace(SPEC, replicas=1)), "foreground")
    assert "predate a restore" in held(run)


def test_volumes_are_not_started_with_another_tls_mode(run):
    manifest = Manifest(replace(run.model.spec, tls=Tls("Disabled")))
    gitops.create_again(run, manifest, "foreground")
    assert "different peer URL: https://main-0.main-members.prod.svc:2380" in held(run)


def test_a_new_resource_finishes_the_forcing_of_a_survivor():
    run = ready()
    lose_quorum(run)
    run.edit(restore=Restore("alone", Source(survivor="main-0")))
    while "main-restore" not in run.model.pods:
        run.one_pass()
    gitops.create_again(run, cascade="foreground")
    run.settle()
    assert run.model.write().order == "alone"


def test_no_cluster_is_founded_beside_an_archive_unless_the_spec_names_its_clusters(run):
    first = run.model.name_in_archive(run.model.served)
    gitops.lose_namespace(run)
    assert mentions(held(run), "earlier cluster", f"{first} until")
    take(run, "start with an empty cluster")
    assert run.model.spec.found_beside == (first,)
    gitops.lose_namespace(run)
    assert f"cluster: {run.model.name_in_archive(run.model.served)} until" in held(run)


def test_an_order_for_a_point_runs_but_not_again_after_the_next_disaster(run):
    gitops.lose_namespace(run)
    newest = restored(run, Restore("oops", at=Point(revision=2)))
    gitops.lose_namespace(run)
    assert held(run).startswith("restore oops may be an outdated request")
    take(run, f"restore {run.model.name_in_archive(newest)}")
    assert run.model.spec.restore.source.cluster == run.model.name_in_archive(newest)


def test_a_restore_of_a_running_cluster_leaves_no_choice_for_the_next_disaster(run):
    restored(run, Restore("oops"))
    run.passes(10)
    before = run.model.served
    gitops.lose_namespace(run)
    run.edit(restore=Restore("disaster"))
    run.settle()
    assert run.model.write().writes > before.writes


def test_a_restore_into_a_new_resource_may_be_a_drill_and_does_not_become_the_default(run):
    production = run.model.served
    # The operator cannot tell this from a copy of the manifest in another namespace.
    gitops.lose_namespace(run)
    restored(run, Restore("drill"))
    run.passes(10)
    gitops.lose_namespace(run)
    run.edit(restore=Restore("disaster"))
    assert "No folder is the default" in held(run)
    take(run, f"restore {run.model.name_in_archive(production)}")


def test_an_order_for_a_replaced_folder_does_not_run_again(run):
    gitops.lose_namespace(run)
    restored(run, Restore("disaster", Source(cluster=run.model.name_in_archive(run.model.served))))
    gitops.lose_namespace(run)
    assert held(run).startswith("restore disaster may be an outdated request")


@pytest.mark.parametrize("is_named", [False, True])
def test_the_folder_that_changed_last_is_no_default(run, is_named):
    production, drill = run.model.served, History(999, 999, {})
    gitops.lose_namespace(run)
    run.model.archived[drill] = run.model.now + 60
    source = Source(cluster=run.model.name_in_archive(drill) if is_named else "")
    run.edit(restore=Restore("disaster", source))
    assert "No folder is the default" in held(run)
    take(run, f"restore {run.model.name_in_archive(production)}")
    assert run.model.served.writes > production.writes


def test_an_order_for_a_mark_does_not_run_again_on_its_own_result(run):
    former = run.model.served
    restored(run, MARK)
    del run.model.archived[former]
    gitops.lose_namespace(run)
    assert "restore oops may be" in held(run)
    name = run.model.name_in_archive(run.model.served)
    restored(run, Restore("again", Source(cluster=name), MARK.at))


def test_no_empty_cluster_takes_the_place_of_an_order_that_a_tool_has_put_back():
    run = Run(replace(SPEC, replicas=1))
    for order in (IMPORT, replace(IMPORT, id="by-hand"), IMPORT):
        run.edit(restore=order)
        run.one_pass()
    assert held(run).startswith("restore import was skipped")
    assert restored(run, replace(IMPORT, id="again")).order == "again"


def test_a_skipped_restore_is_still_reported_after_the_resource_is_recreated():
    run = Run(replace(SPEC, replicas=1, restore=IMPORT))
    manifest = Manifest(run.model.spec)
    run.one_pass()
    newest = restored(run, replace(IMPORT, id="by-hand"))
    gitops.create_again(run, manifest, "foreground")
    run.passes(120)
    assert held(run).startswith("restore import was skipped")
    assert run.model.write() is newest


def test_no_empty_cluster_takes_the_place_of_an_order_whose_volumes_are_being_deleted():
    storage = replace(SPEC.storage, when_deleted="Delete")
    run = Run(replace(SPEC, replicas=1, storage=storage, backup=None, restore=IMPORT))
    run.settle()
    gitops.create_again(run, cascade="background")
    run.one_pass()
    assert held(run).startswith("restore import was skipped")
    run.edit(restore=None)
    run.settle()
    check_reached(run)


def test_an_import_does_not_run_again_beside_the_archive_of_its_result():
    run = Run(replace(SPEC, replicas=1, restore=IMPORT))
    run.settle()
    gitops.lose_namespace(run)
    assert "restore import may be" in held(run)


def test_no_cluster_is_founded_until_the_archive_can_be_read():
    run = Run()
    while "main-archive" not in run.model.pods:
        run.one_pass()
    run.model.change("main-archive", is_finished=True, exit_code=1, error="no such bucket")
    assert mentions(held(run), "s3://bucket/prod", "no such bucket")
    run.settle()


def test_a_seed_that_is_given_up_does_not_count_as_an_earlier_cluster():
    run = Run(replace(SPEC, replicas=1))
    while not run.model.archived:
        run.one_pass()
    faults.crash_loop(run, "main-0")
    run.edit(config="metrics = 'extensive'", paused=True)
    run.passes(700, 100)
    run.edit(paused=False)
    run.settle()
    assert list(run.model.pods) == ["main-1"]


def test_restored_volumes_run_only_on_an_order_for_exactly_these_copies(run):
    gitops.back_up_namespace(run)
    gitops.restore_namespace(run, "data")
    assert mentions(held(run), "copies", "writes made after they were copied")
    assert not run.model.pods
    take(run, "reuse these volumes")
    spec = run.model.spec
    gitops.restore_namespace(run, "data")
    run.model.spec = spec
    assert mentions(held(run), "volume set", "was not found")


def test_copies_do_not_take_the_place_of_lost_volumes(run):
    gitops.back_up_namespace(run)
    faults.lose_volume(run, "main-0")
    run.settle("QuorumLost")
    gitops.restore_claims(run, "data")
    assert actions_within(run, DAY) == []
    copies = run.status["recoveryChoices"][-1]
    assert copies["way"] == "recover from the copied volumes main-0-volume-1"
    run.type_command(copies["command"])
    run.settle()


@pytest.mark.parametrize("volumes", ["data", "empty", "none"])
def test_a_copy_of_the_namespace_is_refused_or_becomes_a_cluster_of_its_own(run, volumes):
    original = run.model.served
    gitops.copy_namespace(run, volumes)
    assert "To reuse these volumes" not in held(run)
    assert not [each for each in run.model.pods.values() if not each.restore]
    take(run, "restore ")
    assert run.model.served.cluster_id != original.cluster_id
    assert not run.model.served.members.keys() & original.members.keys()
