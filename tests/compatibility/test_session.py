"""Tests that client calls, frames and commands recorded from earlier releases still get the same responses."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any, Final

import pytest

from tests.compatibility.record import RELEASES, recorded
from tests.compatibility.session import session
from zetcd import __version__

_LOCK: Final = "the key of a lock has the id of its lease, which is another one each time"
_SIZES: Final = "sizes of files and positions in the log are no promise"
_PARTS: Final = (
    "parts have names; lines are compared here, and a new part has moved those of the others"
)
#: The responses that are allowed to differ from the recording, each with the reason.
EXEMPT: Final = {
    "16 zetcdctl lease keep-alive --once 1f41": "corrected: a lease that has ended is told as etcdctl tells it",
    "program 17": _LOCK,
    "28 zetcdctl -w json endpoint hashkv": _LOCK,
    "stopped zetcdutl hashkv %/../exported -w json": _LOCK,
    "program 18": _SIZES,
    "26 zetcdctl -w json endpoint status": _SIZES,
    "32 zetcd status --config @ -w json": "processes and their metrics",
    "stopped zetcd check @ --json": _PARTS,
    "stopped zetcd check --data-dir % --json": _PARTS,
    "stopped zetcdutl -h": "help is for people, no promise to programs",
    "stopped zetcd wal dump % --json": "leases are saved every 200 ms, so the log's length varies",
}

_WELCOME: Final = "5a0102"
_SESSION_ID_AT: Final = 6
#: File sizes and timestamps, which may differ between otherwise identical responses.
_VARYING_FIELDS: Final = frozenset({"totalSize", "earliest", "latest"})


def differences(old: Any, new: Any, place: str) -> Iterator[str]:
    """Yield the differences between ``old`` and ``new``, ignoring added fields and items appended to lists."""
    if isinstance(old, dict) and list(old) == ["any"]:
        if type(new).__name__ != old["any"]:
            yield f"{place}: {new!r} is no {old['any']}"
    elif isinstance(old, dict) and isinstance(new, dict):
        for key, value in old.items():
            if key in _VARYING_FIELDS and key in new and not isinstance(value, dict):
                yield from differences({"any": type(value).__name__}, new[key], f"{place}.{key}")
            elif key in new:
                yield from differences(value, new[key], f"{place}.{key}")
            else:
                yield f"{place}.{key} is gone"
    elif isinstance(old, list) and isinstance(new, list) and len(old) <= len(new):
        for number, value in enumerate(old):
            yield from differences(value, new[number], f"{place}[{number}]")
    elif old != new:
        yield f"{place}: was {old!r}, is {new!r}"


def answers_of(release: str) -> dict[str, Any]:
    # Members report their own version, so substitute the current one.
    text = recorded(release, "session").read_text().replace(f'"{release}"', f'"{__version__}"')
    answers = {each["name"]: each["answer"] for each in map(json.loads, text.splitlines())}
    for name, answer in answers.items():
        if name.startswith("frame ") and answer[0].startswith(_WELCOME):
            # Accept any session id. It is a running count of sessions, and a client may connect twice on a busy
            # machine.
            answer[1][_SESSION_ID_AT] = {"any": "int"}
    return answers


@pytest.fixture(scope="module")
def today(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Any]:
    """Run a single session against the current version, for comparison with every release.

    Each later release gets an extra connection for the frames that it encodes differently.
    """
    connections: list[list[bytes]] = []
    for release in RELEASES:
        names = [name for name in answers_of(release) if name.startswith("frame ")]
        hello, *requests = (bytes.fromhex(name.split()[1]) for name in names)
        new = [each for each in requests if not any(each in sent for sent in connections)]
        connections.append([hello, *new])
    return session(tmp_path_factory.mktemp("session"), *connections)


@pytest.mark.integration
@pytest.mark.timeout(400)
@pytest.mark.parametrize("release", RELEASES)
def test_a_session_is_answered_as_the_released_version_answered_it(
    release: str, today: dict[str, Any]
) -> None:
    released = answers_of(release)
    found = {name: list(differences(old, today[name], "")) for name, old in released.items()}
    wrong = {name: each for name, each in found.items() if each and name not in EXEMPT}
    assert not wrong, json.dumps(wrong, indent=1)


def test_a_difference_is_seen() -> None:
    old = {"a": [1, {"any": "int"}]}
    assert not list(differences(old, {"a": [1, 7, "more"], "b": 0}, ""))
    assert not list(differences({"totalSize": 1}, {"totalSize": 2}, ""))
    assert list(differences({"totalSize": 1}, {"totalSize": "2"}, ""))
    for new in ({"a": [2, 7]}, {"a": [1, "7"]}, {"a": [1]}, {}):
        assert list(differences(old, new, ""))
