"""Finds the broken promises in the applications' records. Each function yields one sentence for each fault."""

import itertools
from typing import NamedTuple


class Tenure(NamedTuple):
    """A time throughout which somebody certainly worked as the leader."""

    who: str
    number: int
    began: float
    ended: float


def tenures(worked):
    """Return the tenures in the order in which they began.

    PostgreSQL closes its connections when it is demoted, so it was primary between any two rows of one connection.
    """
    found = {}
    for each in worked:
        key = each.who, each.tenure
        began = found[key].began if key in found else each.at
        found[key] = Tenure(*key, began, max(began, each.began))
    return list(found.values())


def overlaps(worked):
    for one, other in itertools.combinations(tenures(worked), 2):
        if one.who != other.who and other.began < one.ended:
            yield f"{other.who} began at {other.began:.1f}, beside {one.who}"


def falling_tokens(worked):
    for one, other in itertools.pairwise(tenures(worked)):
        if other.number <= one.number:
            yield f"{other.who} got the fencing token {other.number} after {one.number}"


def falling_revisions(records):
    """Check the writes of one caller, or the lists and events of one watcher. Only a list may repeat a revision."""
    for one, other in itertools.pairwise(records):
        if other.revision < one.revision + (other.kind != "listed"):
            yield f"it {other.kind} revision {other.revision} after {one.revision}"


def falling_terms(wrote):
    last = {}
    for each in wrote:
        if each.term < last.get(each.cluster, 0):
            yield f"the term of cluster {each.cluster:x} fell from {last[each.cluster]} to {each.term}"
        last[each.cluster] = each.term


def lost(wrote, stored):
    if missing := [each.name for each in wrote if each.name not in stored]:
        yield f"{len(missing)} acknowledged writes are lost, from {missing[0]} on"


def stale_cache(watched, stored):
    """Compare a watcher's cache with ``stored``, which maps the store's keys to their revisions and was read later."""
    cache = set()
    for each in watched:
        if each.kind == "listed":
            cache.clear()
        cache.update(each.names)
    if extra := cache - stored.keys():
        yield f"its cache has {len(extra)} keys that the store lacks, such as {min(extra)}"
    if missing := {x for x, at in stored.items() if at <= watched[-1].revision} - cache:
        yield f"its cache lacks {len(missing)} keys, such as {min(missing)}"
