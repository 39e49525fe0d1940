"""Tests the notes about settings, from the members' configurations to the verdict."""

from __future__ import annotations

import msgspec
import pytest

from zetcd.config.loading import config_from_table
from zetcd.config.shared import cluster_settings
from zetcd.health import Status, assess
from zetcd.health.verdict.redaction import has_hidden_text, without_addresses
from zetcd.messages.cluster import Member
from zetcd.messages.health import ClusterView, MemberReport, NodeCondition, Setting


def verdict_of(*tables, changed=()):
    """Return the verdict on members with these settings. None stands for a member that reports none."""
    reports = []
    for number, table in enumerate(tables, 1):
        found = None if table is None else cluster_settings(config_from_table(table))
        settings = None if found is None else tuple(Setting(*each) for each in found)
        condition = NodeCondition(settings=settings, has_changed_file=number in changed)
        reports.append(MemberReport(number, f"m{number}", "0.14.0", leader=2, condition=condition))
    own, _, *others = reports
    members = tuple(Member(each.id, each.name) for each in reports)
    leader = msgspec.structs.replace(reports[1], leader=0)
    view = ClusterView(7, own, members, (leader, *others), tuple(each.id for each in reports))
    verdict = assess(view, 0)
    assert verdict.status is Status.HEALTHY
    return verdict


def test_each_setting_that_differs_is_named_with_each_value():
    odd = {"quota-backend-bytes": "1GiB", "gateway": {"sessions-max": 77}, "max-txn-ops": 64}
    (finding,) = verdict_of({"max-txn-ops": 64}, odd, {"max-txn-ops": 64}).findings
    assert finding.code == "settings-differ"
    for words in ("quota-backend-bytes", '"1GiB" on m2', "gateway.sessions-max", "77 on m2"):
        assert words in finding.text
    assert finding.text.count("on m1 and m3") == 2
    assert "max-txn-ops" not in finding.text
    assert finding.text.index("quota-backend-bytes") < finding.text.index("gateway.sessions-max")


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ({"name": "a", "log-level": "debug", "data-dir": "/a"}, {}),
        ({"quota-backend-bytes": config_from_table({}).quota_bytes()}, {}),
        ({"auto-compaction-retention": "1"}, {"auto-compaction-retention": "60m"}),
        ({"max-txn-ops": 64}, None),
    ],
)
def test_own_settings_other_spellings_and_unknown_settings_are_no_difference(one, other):
    assert verdict_of(one, other).findings == ()


def test_paths_and_unknown_options_of_tokens_are_not_reported():
    table = {"auth-token": "jwt,sign-method=HS256,priv-key=/secret/path,key=secret"}
    ((name, value, _),) = cluster_settings(config_from_table(table))
    assert (name, value) == ("auth-token", '"jwt,sign-method=HS256,ttl=5m"')


def test_anonymous_callers_learn_neither_the_setting_nor_its_values():
    shown = without_addresses(verdict_of({"bcrypt-cost": 4}, {}))
    assert [each.code for each in shown.findings] == ["settings-differ"]
    assert "bcrypt" not in str(shown)
    assert has_hidden_text(shown)


def test_a_changed_file_is_a_note_about_its_member():
    (finding,) = verdict_of({}, {}, {}, changed=(3,)).findings
    assert (finding.code, finding.members) == ("configuration-changed", ("3",))
