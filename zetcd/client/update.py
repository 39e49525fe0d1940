"""Updates a key using compare-and-swap, retrying if another writer modifies the key first.

Invariant: the update function is only called again once the cluster has confirmed that its previous result was not
written. Reading the value back cannot show whether the write succeeded, because two writers can compute the same value,
for example when incrementing a counter.
"""

# Made from async_update.py by tools/synchronous.py: change that file.

from __future__ import annotations

import random
import time
from collections.abc import Callable
from typing import TYPE_CHECKING

from zetcd.client.arguments import as_bytes, check_function
from zetcd.client.connection import backoff_delay, response_margin_seconds
from zetcd.client.requests import put
from zetcd.client.txn import mod_revision
from zetcd.errors import DeadlineExceeded, RetryClass

if TYPE_CHECKING:
    from zetcd.client.calls import Calls


def compare_and_swap(
    client: Calls,
    key: bytes | str,
    function: Callable[[bytes | None], bytes | str],
    deadline: float,
) -> bytes:
    """Run the retry loop for `Client.update`, giving up at ``deadline`` (monotonic seconds)."""
    check_function("function", function)
    options, rng = client.options, random.SystemRandom()
    last_start = deadline - response_margin_seconds(deadline - time.monotonic())
    conflicts = 0
    while time.monotonic() < last_start:
        found = (client.get(key, timeout=deadline - time.monotonic())).kvs
        result = as_bytes(
            "the function's return value", function(found[0].value if found else None)
        )
        if time.monotonic() >= last_start:
            break
        txn = client.txn().when(mod_revision(key) == (found[0].mod_revision if found else 0))
        txn.then(put(key, result, ignore_lease=bool(found)))
        if (txn.commit(deadline - time.monotonic())).succeeded:
            return result
        pause = backoff_delay(rng, options.retry_pause, options.retry_pause_max, conflicts)
        conflicts += 1
        client.wait(min(pause, last_start - time.monotonic()))
    error = DeadlineExceeded(
        f"timed out without updating {key!r} (conflicts with other writers: {conflicts})"
    )
    error.retry = RetryClass.SAFE
    raise error
