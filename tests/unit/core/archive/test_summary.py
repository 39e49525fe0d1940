"""Tests that the summary reports the most recent proof, regardless of whether it succeeded."""

from __future__ import annotations

from zetcd.core.archive.summary import ArchiveSummary, last_proof, proof_name


def told(*names: str) -> str:
    return ArchiveSummary(0, 0, *last_proof(names)).proof_text


def test_the_newest_proof_counts() -> None:
    good = proof_name(2000, 7)
    assert told(good, proof_name(1000, 0)) == "revision 7 proved at 1970-01-01T00:00:02Z"
    assert told(good, proof_name(3000, 0)) == "proof FAILED at 1970-01-01T00:00:03Z"


def test_other_names_are_no_proofs() -> None:
    assert told("marks/a.json", "proofs/notes", proof_name(2**63, 1)) == "never proved"
