"""Prints the largest key prefixes when the health verdict reports low space.

Health verdicts are visible to everyone, so they never include key names. The prefixes are fetched in separate requests
that are subject to the user's permissions.
"""

from __future__ import annotations

import time
from contextlib import suppress
from typing import Final

from zetcd.api.sizes import LargestChildren, size_of
from zetcd.client import Client
from zetcd.commands.zetcdctl.cli import Cli, emit
from zetcd.errors import ZetcdError
from zetcd.health import Verdict, Writes
from zetcd.health.quota.findings import SPACE_CODES
from zetcd.health.verdict.text import table
from zetcd.health.words import mebibytes
from zetcd.messages.browse import ChildSize, SizesRequest, SizesResponse
from zetcd.messages.request_text import printable

_PREFIXES_MAX: Final = 3
#: If a single prefix, such as ``/registry/``, accounts for at least this fraction of the data, its children are shown
#: instead.
_NEARLY_ALL: Final = 0.9
_DEPTH_MAX: Final = 3


def show_largest_prefixes(cli: Cli, verdict: Verdict) -> None:
    """Print the largest prefixes if space is low. The search is bounded by the command timeout."""
    flags = cli.flags
    is_short = any(each.code in SPACE_CODES for each in verdict.findings)
    if not is_short or cli.would_prompt or verdict.writes not in (Writes.WORK, Writes.REFUSED):
        return
    deadline = time.monotonic() + flags.command_timeout
    shown: list[ChildSize] = []
    # Ignore errors, because this list is optional. The verdict already recommends running `zetcdctl du`, which will
    # report any errors.
    with suppress(ZetcdError):
        prefix = b""
        for _ in range(_DEPTH_MAX):
            largest = _largest(cli.client, prefix, deadline)
            children = [] if largest.request else largest.children
            if not children or (shown and not children[0].is_prefix):
                break
            shown, prefix = children, children[0].key
            if not shown[0].is_prefix or size_of(shown[0]) < _NEARLY_ALL * size_of(largest.total):
                break
    if shown:
        lines = table([("LARGEST", "KEYS", "LIVE", "HISTORY"), *map(_row, shown)])
        emit("".join(f"\n{each}" for each in lines).encode() + b"\n")


def _largest(client: Client, prefix: bytes, deadline: float) -> LargestChildren:
    """Return the largest children of a prefix.

    If the result's ``request`` field is not None, the result is incomplete.
    """
    largest = LargestChildren(SizesRequest(prefix, b"/", serializable=True), _PREFIXES_MAX)
    while largest.request is not None and (left := deadline - time.monotonic()) > 0:
        largest.add(client.call(largest.request, SizesResponse, left))
    return largest


def _row(child: ChildSize) -> tuple[str, ...]:
    name = printable(child.key.decode("utf-8", "backslashreplace"))
    return name, f"{child.keys:,}", mebibytes(child.live_bytes), mebibytes(child.history_bytes)
