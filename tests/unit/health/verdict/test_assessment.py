"""Tests that the verdict is accurate and its advice is safe for every combination of states."""

from __future__ import annotations

import itertools
import subprocess
import sys

import msgspec
import pytest
from msgspec.structs import replace

from tests.datadriven.health_text import NOW, described, view_of
from zetcd.common.version import LOG_VERSION, first_release_with
from zetcd.errors import BadFrame
from zetcd.health import Status, Writes, assess, most_informed
from zetcd.health.replacement import Action, ReplaceRequest, next_step
from zetcd.health.verdict import from_json
from zetcd.health.verdict.text import verdict_text
from zetcd.messages.damage import RepairCondition
from zetcd.messages.health import ArchiveCondition, ClusterView, MemberReport

STATES = (
    "",
    "down",
    "unstarted",
    "recovering",
    "lag=5",
    "unfit",
    "learner",
    "learner down",
    "foreign",
)


def clusters():
    for size in range(5):
        for first in ("leader", "", "recovering"):
            for others in itertools.combinations_with_replacement(STATES, size):
                yield described("\n".join(f"n{n} {s}" for n, s in enumerate((first, *others))))


def can_write(voters, failed=()):
    voting = [each for each in voters if not each.has("down", "unstarted", "recovering", "foreign")]
    return 2 * sum(each not in failed for each in voting) > len(voters)


@pytest.mark.slow
def test_writes_are_said_to_work_exactly_if_a_leader_has_a_quorum():
    for lines in clusters():
        voters = [each for each in lines if not each.has("learner")]
        is_writable = lines[0].has("leader") and can_write(voters)
        assert (assess(view_of(lines), NOW).writes is Writes.WORK) == is_writable


@pytest.mark.slow
def test_any_of_the_tolerated_failures_leaves_a_quorum():
    tried = 0
    for lines in clusters():
        voters = [each for each in lines if not each.has("learner")]
        tolerated = assess(view_of(lines), NOW).failures_tolerated
        for failed in itertools.combinations(voters, tolerated) if tolerated else ():
            tried += 1
            assert can_write(voters, failed)
    assert tried > 50


@pytest.mark.slow
def test_a_cluster_with_a_voter_that_is_not_well_is_never_healthy():
    for lines in clusters():
        if any(each.words.keys() - {"leader"} for each in lines if not each.has("learner")):
            verdict = assess(view_of(lines), NOW)
            assert verdict.status is not Status.HEALTHY
            assert verdict.findings[0].steps


@pytest.mark.slow
def test_a_change_of_the_members_is_advised_only_if_a_quorum_remains():
    advised = set()
    for lines in clusters():
        view = view_of(lines)
        verdict = assess(view, NOW)
        for step in (step for finding in verdict.findings for step in finding.steps):
            if not step.command.startswith("zetcdctl member"):
                continue
            _, _, verb, who = step.command.split()
            advised.add(verb)
            [target] = [each for each in lines if who in (each.name, f"{each.id:x}")]
            voters = [each for each in lines if not each.has("learner") and each is not target]
            assert verdict.writes is Writes.WORK
            assert can_write([*voters, target] if verb == "promote" else voters)
            if verb == "replace":
                assert (
                    next_step(ReplaceRequest(who), verdict, view.members, ()).action
                    is Action.REMOVE
                )
    assert advised == {"promote", "remove", "replace"}


def test_hidden_keys_are_a_note_with_the_time_left():
    view, replace = view_of(described("a leader\nb\nc")), msgspec.structs.replace
    own = replace(view.own, condition=replace(view.own.condition, hidden_seconds=27))
    verdict = assess(replace(view, own=own), NOW)
    assert (verdict.status, [each.code for each in verdict.findings]) == (
        "healthy",
        ["keys-hidden"],
    )
    assert "27 s" in verdict.findings[0].text


def test_writes_are_not_said_to_work_while_the_leader_executes_a_long_entry():
    view, replace = view_of(described("a leader\nb\nc")), msgspec.structs.replace
    for seconds, writes, codes in ((4, Writes.WORK, []), (5, Writes.STOPPED, ["long-entry"])):
        own = replace(view.own, condition=replace(view.own.condition, long_entry_seconds=seconds))
        verdict = assess(replace(view, own=own), NOW)
        assert (verdict.writes, [each.code for each in verdict.findings]) == (writes, codes)
    assert verdict.summary.startswith("Writes are blocked while")


def without_store(report):
    repair, replace = RepairCondition("store", wants_snapshot=True), msgspec.structs.replace
    return replace(report, condition=replace(report.condition, repair=repair))


def test_writes_are_not_said_to_work_if_no_member_has_a_store():
    view, replace = view_of(described("a leader\nb\nc down")), msgspec.structs.replace
    view = replace(view, reports=tuple(map(without_store, view.reports)))
    assert assess(view, NOW).writes is Writes.WORK
    verdict = assess(replace(view, own=without_store(view.own)), NOW)
    assert verdict.writes is Writes.STOPPED
    assert "intact store" in verdict.summary


def with_new_log(report):
    replace = msgspec.structs.replace
    condition = replace(report.condition, repair=RepairCondition("log"))
    return replace(report, condition=condition, is_recovering=True, serves_from=None)


def rebuilding(report):
    replace = msgspec.structs.replace
    return replace(report, condition=replace(report.condition, repair=RepairCondition("store")))


def replaying(report):
    return msgspec.structs.replace(report, serves_from=report.applied + 1)


def serving(report):
    return report


def verdict_with(*changes):
    view = view_of(described("a leader\nb\nc"))
    pairs = zip(changes, (view.own, *view.reports), strict=True)
    own, *reports = (change(report) for change, report in pairs)
    return assess(msgspec.structs.replace(view, own=own, reports=tuple(reports)), NOW)


def test_writes_are_said_to_work_only_while_a_voter_serves_clients():
    voting = (without_store, rebuilding, replaying, serving)
    for changes in itertools.product(voting, voting, (*voting, with_new_log)):
        verdict = verdict_with(*changes)
        assert verdict.writes is (Writes.WORK if serving in changes else Writes.STOPPED)
        assert "cannot commit" not in verdict.summary


@pytest.mark.parametrize("third", [without_store, with_new_log, rebuilding, serving])
def test_the_runbook_for_shared_damage_is_named_only_if_no_member_can_help(third):
    steps = verdict_with(without_store, without_store, third).findings[0].steps
    is_named = any('"Damage in every member"' in each.text for each in steps)
    assert is_named is (third in (without_store, with_new_log))


def test_a_failed_proof_is_a_warning_although_the_archiver_keeps_up():
    def unproved(report):
        archive, replace = ArchiveCondition(has_failed_proof=True), msgspec.structs.replace
        return replace(report, condition=replace(report.condition, archive=archive))

    verdict = verdict_with(serving, unproved, unproved)
    assert verdict.status is Status.WARNING
    assert [each.code for each in verdict.findings] == ["backup-proof-failed"]


def test_a_member_that_has_lost_the_member_table_with_its_store_names_the_way_out():
    own = without_store(MemberReport(1, "a", "0.4.0"))
    assert '"Damaged data"' in assess(ClusterView(1, own), NOW).summary


def test_the_word_of_a_leader_counts_more_than_that_of_a_member_that_is_cut_off():
    alone = assess(view_of(described("a\nb down\nc down")), NOW)
    majority = described("a down\nb\nc leader")
    follower, leader = (assess(view_of(majority, at), NOW) for at in (1, 2))
    assert most_informed([alone, follower, leader]) is leader
    assert most_informed([alone, follower]) is follower


def test_an_endpoint_that_refuses_writes_is_not_hidden_by_the_leader():
    lines = described("a leader\nb fails=audit-blocked\nc")
    leader, refusing, other = (assess(view_of(lines, at), NOW) for at in range(3))
    assert most_informed([leader, refusing, other]).status is Status.UNAVAILABLE
    assert most_informed([leader, other]).status is Status.WARNING


@pytest.mark.parametrize("field", ["cluster_id", "history"])
def test_members_of_two_clusters_give_no_common_verdict(field):
    one = assess(view_of(described("a leader")), NOW)
    both = most_informed([one, msgspec.structs.replace(one, **{field: "c2"})])
    assert (both.status, both.findings[0].code) == (Status.UNKNOWN, "different-clusters")


def test_each_history_is_shown_with_its_members_and_its_own_conclusion():
    alone = assess(view_of(described("a\nb down\nc down")), NOW)
    majority = described("a down\nb\nc leader")
    others = [assess(view_of(majority, at), NOW) for at in (1, 2)]
    both = most_informed(
        [
            msgspec.structs.replace(each, history=history)
            for each, history in zip([alone, *others], ("01", "02", "02"), strict=True)
        ]
    )
    first, second, advice = both.findings[0].steps
    assert first.text == f"History 01 (a): {alone.summary}"
    assert second.text == f"History 02 (b, c): {others[1].summary}"
    assert "Two histories" in advice.text
    assert (both.status, both.members) == (Status.UNKNOWN, others[1].members)


def test_a_member_that_knows_no_members_does_not_judge():
    assert assess(ClusterView(1, MemberReport(1, "a", "0.3.0")), NOW).status is Status.UNKNOWN


def test_a_verdict_survives_json():
    verdict = assess(view_of(described("a leader expires=1\nb\nc down")), NOW)
    assert from_json(msgspec.json.encode(verdict).decode()) == verdict
    with pytest.raises(BadFrame, match="cannot decode the health assessment sent by the member"):
        from_json("{}")


def test_decoding_a_verdict_prepares_no_type():
    """msgspec calls Python code to inspect types, and a thread switch at that point can crash the process."""
    program = """
import sys
from zetcd.health.verdict import from_json
from zetcd.health.verdict.text import verdict_text
calls = []
sys.setprofile(lambda frame, event, _: event == "call" and calls.append(frame.f_code.co_name))
from_json('{"status":"healthy","writes":"work","summary":""}')
assert calls == ["from_json"], calls[:5]
"""
    subprocess.run([sys.executable, "-c", program], check=True)


def test_a_version_that_is_only_inferred_from_the_formats_is_not_shown():
    view = view_of(described("node1\nnode2 down\nnode3 down"))
    inferred = first_release_with(LOG_VERSION)
    verdict = assess(replace(view, versions=((0xA2, inferred), (0xA3, "0.6.0"))), NOW)
    assert [each.is_version_assumed for each in verdict.members] == [False, True, False]
    assert (inferred in verdict_text(verdict), "0.6.0" in verdict_text(verdict)) == (False, True)


@pytest.mark.parametrize("own", ["a-1", "b-1"])
def test_one_member_that_sees_a_replaced_cluster_write_causes_a_warning(own):
    def with_archive(archive):
        return lambda report: replace(report, condition=replace(report.condition, archive=archive))

    # 0.7.0 sends six fields.
    stopped = msgspec.convert([0, 30, False, "", "", ""], ArchiveCondition)
    seen = ArchiveCondition(replaced_folder="a-1", latest_folder="b-1", own_folder=own)
    verdict = verdict_with(serving, with_archive(stopped), with_archive(seen))
    found = [(each.code, each.severity.value) for each in verdict.findings]
    assert found == [("replaced-cluster-active", "warning"), ("backup-stopped", "note")]
    assert f"{own} (this cluster)" in verdict.findings[0].text
