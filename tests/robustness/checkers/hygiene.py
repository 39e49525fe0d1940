"""Checks for leaked processes, file descriptors and memory, and for secrets or internal errors in logs."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

import psutil

from tests.rig.node import Node
from tests.waiting import wait_until

#: A marker included in every value that the workload writes, used to verify that client data is never logged.
SECRET: Final = "s3cr3t"
#: Matches log lines that indicate a bug in zetcd, regardless of the injected fault.
_DEFECT: Final = re.compile(r"InvariantViolation|AssertionError|Traceback \(most recent")
#: Tolerated growth in file descriptors: 5% of the baseline, plus a few for connections that are being replaced.
_FDS_SHARE: Final = 1.05
_FDS_MORE: Final = 8
#: The descriptors of one link to a peer. The wal actor keeps a link to each leader and candidate that it has answered.
_FDS_PER_LINK: Final = 4
#: Tolerated memory growth, which allows for the LMDB pages and recent log entries that the round's own traffic adds.
_RSS_SHARE: Final = 1.3
_RSS_MORE_BYTES: Final = 64 * 1024 * 1024


class Footprint(NamedTuple):
    """The resource usage of one process."""

    fds: int
    rss_bytes: int
    #: The release that the process is running. Descriptor counts are not compared across releases, because different
    #: releases open different sockets.
    version: str = ""


def footprints_of(node: Node) -> dict[str, Footprint]:
    """Return the current resource usage of each actor."""
    found, status = {}, wait_until(node.status, f"{node.name} answers")
    for each in status.actors:
        with contextlib.suppress(psutil.NoSuchProcess):
            process = psutil.Process(each.pid)
            found[each.actor] = Footprint(
                process.num_fds(), process.memory_info().rss, status.version
            )
    return found


def check_footprints(
    name: str, before: Mapping[str, Footprint], after: Mapping[str, Footprint], peers: int = 2
) -> Iterator[str]:
    """Report the actors of member ``name`` that are missing or use more resources than before the fault."""
    for actor, old in before.items():
        new = after.get(actor)
        if new is None:
            yield f"{name} has no {actor} any more"
            continue
        links = peers * _FDS_PER_LINK if actor.startswith("wal") else 0
        if new.version == old.version and new.fds > old.fds * _FDS_SHARE + max(_FDS_MORE, links):
            yield f"{actor} of {name} had {old.fds} descriptors and has {new.fds}"
        if new.rss_bytes > old.rss_bytes * _RSS_SHARE + _RSS_MORE_BYTES:
            yield f"{actor} of {name} had {old.rss_bytes} bytes of memory and has {new.rss_bytes}"


def check_log(name: str, text: str) -> Iterator[str]:
    """Yield a violation for each secret or internal error in the log of member ``name``."""
    for number, line in enumerate(text.splitlines(), 1):
        if SECRET in line:
            yield f"line {number} of the log of {name} holds a value of a client"
        if _DEFECT.search(line):
            yield f"line {number} of the log of {name}: {line[:300]}"
