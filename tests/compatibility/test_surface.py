"""Tests that the public interface is backward compatible with every released version."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Any, Final

import pytest

from tests.compatibility.record import RELEASES, SURFACE, merged, surface_of
from tests.compatibility.surface import surface
from zetcd.compat.names import RENAMED

RELEASED: Final = [each for release in RELEASES for each in surface_of(release)]
SECTIONS: Final = list(dict.fromkeys(each["section"] for each in RELEASED))
#: The messages that only members exchange. They travel as arrays, so their fields may be renamed.
INTERNAL_MESSAGES: Final = (
    *("node.", "proposals.", "raft.", "security.", "storage.", "supervision."),
    *("health.Follower", "limits.StoredUse"),
)
RENAMED_MESSAGES: Final = dict(
    pair.split("=")
    for module, pairs in RENAMED.items()
    if module.startswith("zetcd.messages.")
    for pair in pairs.split()
)
LIMITS: Final = ("low", "high")
#: The exact text of each intentional difference, mapped to the reason why it does not break compatibility.
CORRECTED: Final[dict[str, str]] = {
    "supervisor.start-seconds-max.default was 60.0, is 300.0": "a large store is copied from its checkpoint",
    "supervisor.drain-seconds.default was 1.5, is 5.0": "accepted writes are finished on a slow disk too",
    "snapshot.checkpoints-kept.default was 2, is 0": "a large store keeps one, which is replaced if it is damaged",
    "gateway.session-watches-max.default was 10000, is 500000": "more watches are taken, as etcd takes them",
    "gateway.txn-depth-max.default was 16, is 32": "deeper transactions are taken, as etcd takes them",
    **{
        f"zetcd.commands.backup.commands.{name}.parameters.key is gone": "only the code's name for KEY changed"
        for name in ("get", "log", "revert")
    },
    **{
        f"zetcdctl.commands.{name}.parameters.--ttl.type was 'number', is 'seconds'": "a unit may follow the number"
        for name in ("lock", "put")
    },
    **{
        f"zetcd.commands.recovery.commands.parameters.--{name}.required is gone": "without options, it prints a plan"
        for name in ("history", "survivor", "min-index")
    },
    "zetcd.commands.grant.parameters.--prefix.required is gone": "--admin may stand for it",
    "zetcd.commands.backup.commands.run.parameters.config_file.required is gone": "--data-dir may stand for the file",
    **{
        f"zetcd.commands.standby.commands.{name}.parameters.--from.required is gone": "standby.env may name the source"
        for name in ("cutover", "run")
    },
}


def lost(old: Any, new: Any, place: str) -> Iterator[str]:
    """Yield everything in ``old`` that has been removed, restricted or changed in ``new``."""
    if isinstance(old, dict) and isinstance(new, dict):
        for key, value in old.items():
            if key in LIMITS:
                yield from narrowed(key, value, new.get(key), place)
            elif key in new:
                yield from lost(value, new[key], f"{place}.{key}")
            else:
                yield f"{place}.{key} is gone"
    elif isinstance(old, list) and isinstance(new, list):
        yield from (f"{place}: {each!r} is gone" for each in old if each not in new)
    elif _without_nested_fields(old) != _without_nested_fields(new):
        yield f"{place} was {old!r}, is {new!r}"


def _without_nested_fields(told: Any) -> Any:
    """Strip the nested fields from a default value that is a message, since they are compared separately."""
    return re.sub(r"^(\w+) = \1\(.*\)$", r"\1 = \1()", told) if isinstance(told, str) else told


def narrowed(key: str, old: float, new: float | None, place: str) -> Iterator[str]:
    """Report a limit that has become stricter. Removing a limit is allowed."""
    if new is not None and ((new > old) if key == "low" else (new < old)):
        yield f"{place}.{key} was {old}, is {new}"


def misplaced(old: dict[str, str], new: dict[str, str], place: str) -> Iterator[str]:
    """Report new fields or positional parameters that were not added at the end or have no default."""
    if list(new)[: len(old)] != list(old):
        yield f"{place} had {list(old)}, has {list(new)}"
    yield from (
        f"{place}.{name} has no default" for name in new.keys() - old if " = " not in new[name]
    )


def by_place(parameters: dict[str, str]) -> dict[str, str]:
    return {name: told for name, told in parameters.items() if not told.startswith("keyword_only")}


def unordered(section: str, old: Any, new: Any, place: str) -> Iterator[str]:
    """Yield the ordering changes in ``section`` that would break compatibility."""
    if section == "messages" and "tag" in old:
        yield from misplaced(old, new, place)
    if section == "client":
        for name, member in [("", old), *old.get("members", {}).items()]:
            if "parameters" in member:
                today = (new["members"][name] if name else new)["parameters"]
                yield from misplaced(
                    by_place(member["parameters"]), by_place(today), f"{place}.{name}"
                )


def with_current_classes(text):
    return re.sub(r"\w+", lambda word: RENAMED_MESSAGES.get(word[0], word[0]), text)


def with_current_fields(old, new):
    """Give the renamed fields of an internal message their current names, which an array does not carry."""
    if "tag" not in old or len(new) < len(old):
        return old
    return {
        after if before not in new and after not in old else before: old[before]
        for before, after in zip(old, new, strict=False)
    }


def test_every_release_is_recorded_and_survives_the_recording_of_another():
    surfaces = {release: surface_of(release) for release in RELEASES}
    assert [release for release, items in surfaces.items() if not items] == []
    assert merged(surfaces).splitlines() == SURFACE.read_text().splitlines()


def test_a_renamed_field_is_accepted_but_a_moved_one_is_not():
    old = {"tag": "1", "a": "int", "b": "int"}
    renamed, moved = {"tag": "1", "a": "int", "c": "int"}, {"tag": "1", "b": "int", "a": "int"}
    assert with_current_fields(old, renamed) == renamed
    assert list(misplaced(with_current_fields(old, moved), moved, "place"))


@pytest.mark.parametrize("section", SECTIONS)
def test_nothing_released_is_gone_or_means_something_else(section: str) -> None:
    today = surface()[section]
    differences = []
    for each in (each for each in RELEASED if each["section"] == section):
        old, new, place = each["is"], today.get(each["name"], {}), each["name"]
        if section == "messages" and place.startswith(INTERNAL_MESSAGES):
            new = today.get(with_current_classes(place), {})
            old = with_current_fields(json.loads(with_current_classes(json.dumps(old))), new)
        found = list(lost(old, new, place))
        differences += found or list(unordered(section, old, new, place))
    assert [each for each in differences if each not in CORRECTED] == []


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ({"a": "int"}, {}),
        ({"a": "int"}, {"a": "bytes"}),
        ({"low": 1}, {"low": 2}),
        ({"high": 2}, {"high": 1}),
        ({"choices": ["a", "b"]}, {"choices": ["b", "c"]}),
    ],
)
def test_a_loss_is_seen(old: Any, new: Any) -> None:
    assert list(lost(old, new, "place"))
    assert not list(lost(old, old, "place"))


def test_a_field_in_the_wrong_place_is_seen() -> None:
    old = {"tag": "1", "a": "int"}
    assert not list(misplaced(old, {**old, "b": "int = 0"}, "place"))
    assert list(misplaced(old, {**old, "b": "int"}, "place"))
    assert list(misplaced(old, {"tag": "1", "b": "int = 0", "a": "int"}, "place"))
