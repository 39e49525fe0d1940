"""Tests that a peer's release is correctly identified from the frames it sends."""

from __future__ import annotations

import pytest

from tests.compatibility.record import surface_of
from zetcd.actors.raft.versions import PeerVersions
from zetcd.messages.codec import encode
from zetcd.messages.node import MemberVersion, PeerIntroduction, RunningVersions
from zetcd.messages.raft import Heartbeat, HeartbeatResp, PreVoteResp, VoteResp
from zetcd.runtime.peers.links import KIND_RAFT, PeerFrame


def heard(versions: PeerVersions, message, release: str, now: float = 0.0) -> None:
    """Deliver ``message`` in an unversioned frame, with the number of fields that it had in ``release``."""
    name = f".{type(message).__name__}"
    (fields,) = [each["is"] for each in surface_of(release) if each["name"].endswith(name)]
    body = memoryview(encode([0] * len(fields)))
    versions.record_version(PeerFrame(2, KIND_RAFT, body, 0), message, now)


@pytest.mark.parametrize(("release", "log_version"), [("0.1.0", 0), ("0.2.0", 2)])
@pytest.mark.parametrize(
    "message",
    [
        Heartbeat(2, 1, 1, 0),
        HeartbeatResp(2, 1, 1),
        PreVoteResp(2, 1, 1),
        VoteResp(2, 1, 1),
        PeerIntroduction(2, ()),
    ],
)
def test_a_roll_back_shows_in_the_first_frame(message, release: str, log_version: int) -> None:
    sent: list[RunningVersions] = []
    versions = PeerVersions(sent.append, 1)
    greeting = PeerIntroduction(2, (), release="0.3.7")
    versions.record_version(PeerFrame(2, KIND_RAFT, memoryview(encode(greeting)), 3), greeting, 0.0)
    assert MemberVersion(2, 3, "0.3.7") in sent[-1].versions
    heard(versions, message, release)
    assert MemberVersion(2, log_version, release) in sent[-1].versions


def test_apply_is_reminded_of_0_1_once_a_second() -> None:
    sent: list[RunningVersions] = []
    versions = PeerVersions(sent.append, 1)
    for tenth in range(25):
        heard(versions, Heartbeat(2, 1, 1, 0), "0.1.0", tenth / 10)
    assert [each.oldest for each in sent if each.oldest] == [(2,)] * 3
