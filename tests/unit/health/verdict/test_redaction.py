"""Tests that a verdict for anonymous callers loses its addresses, and nothing else."""

from __future__ import annotations

import pytest

from zetcd.health.verdict import (
    Finding,
    MemberHealth,
    MemberState,
    Severity,
    Status,
    Step,
    Verdict,
    Writes,
)
from zetcd.health.verdict.redaction import has_hidden_text, without_addresses

URLS = ("https://db1.example.org:2380",)


def shown(text, *steps):
    member = MemberHealth(
        id="a",
        name="db1.example.org",
        state=MemberState.MISSING,
        peer_urls=URLS,
        configured_urls=URLS,
    )
    finding = Finding("code", Severity.NOTE, text, steps)
    return without_addresses(
        Verdict(
            status=Status.UNAVAILABLE,
            writes=Writes.STOPPED,
            summary=text,
            members=(member,),
            findings=(finding,),
        )
    )


@pytest.mark.parametrize(
    "address",
    [
        *URLS,
        "tcp://[fe80::1%eth0]:2380",
        "s3://bucket/a",
        "10.0.0.1",
        "10.0.0.1:9",
        "::1",
        "fd00::a",
        "[::1]:9",
        "store:9000",
        "store.internal",
    ],
)
@pytest.mark.parametrize("text", ["No response from {}.", "It failed ({}): '{}', {}: refused"])
def test_an_address_is_hidden_wherever_it_stands(address, text):
    verdict = shown(text.replace("{}", address))
    (finding,), (member,) = verdict.findings, verdict.members
    assert verdict.summary == finding.text == text.replace("{}", "HIDDEN")
    assert finding.steps[-1].command == "zetcd status"
    assert (member.peer_urls, member.configured_urls) == ((), ())
    assert (member.name, member.state) == ("db1.example.org", MemberState.MISSING)


def test_hidden_addresses_are_marked_with_the_step_that_earlier_releases_send_and_look_for():
    verdict = shown("No response from 10.0.0.1.")
    step = Step("To see the hidden addresses, run this on a member's machine:", "zetcd status")
    assert verdict.findings[0].steps == (step,)
    assert has_hidden_text(verdict)


def test_a_command_loses_its_addresses():
    step = Step("Record it:", f"zetcdctl member update a --peer-urls={URLS[0]},tcp://b:1")
    assert shown("", step).findings[0].steps[0].command.endswith("--peer-urls=HIDDEN,HIDDEN")


def test_names_versions_times_and_files_stay():
    text = "db1.example.org runs 0.13.0 since 2027-01-05T14:02:41Z, or 14:02:41, with 1.5 GiB."
    step = Step("Remove authorities.json:", "zetcd supervise /etc/zetcd/config.toml")
    assert shown(text, step).findings == (Finding("code", Severity.NOTE, text, (step,)),)
