"""Lists every message by its tag. Clients do not import this module, because it loads the members' messages too."""

from __future__ import annotations

from typing import Final

from zetcd.messages import (
    aside,
    auth,
    browse,
    client,
    clock,
    cluster,
    damage,
    digest,
    fence,
    hashes,
    health,
    kv,
    lease,
    membership,
    node,
    proposals,
    raft,
    security,
    snapshot,
    standby,
    storage,
    supervision,
    top,
    watch,
    watch_feed,
)
from zetcd.messages.base import Message


def _registry() -> dict[int, type[Message]]:
    """Build the mapping from tags to message classes, and check that no tag is used twice."""
    tags: dict[int, type[Message]] = {}
    for module in (
        aside,
        auth,
        browse,
        client,
        clock,
        cluster,
        damage,
        digest,
        fence,
        hashes,
        health,
        kv,
        lease,
        membership,
        node,
        proposals,
        raft,
        security,
        snapshot,
        standby,
        storage,
        supervision,
        top,
        watch,
        watch_feed,
    ):
        for candidate in vars(module).values():
            if not (isinstance(candidate, type) and issubclass(candidate, Message)):
                continue
            tag = candidate.__struct_config__.tag
            if not isinstance(tag, int):
                continue
            assert tags.get(tag, candidate) is candidate, f"tag {tag} is used twice"
            tags[tag] = candidate
    return dict(sorted(tags.items()))


#: Maps every assigned tag to its message class.
TAGS: Final = _registry()
