"""Runs cleanup so that it survives interruption. `zetcd.client.async_clean_up` is the asyncio equivalent."""

from __future__ import annotations

import contextlib
from collections.abc import Callable

from zetcd.client.calls import Calls
from zetcd.client.claims import GRACE_SECONDS
from zetcd.client.client import Client
from zetcd.errors import Canceled, ZetcdError


def clean_up(client: Calls, work: Callable[[Calls], None]) -> None:
    """Run the idempotent ``work``, even if ``client`` is closed or an exception such as `KeyboardInterrupt` arrives."""
    try:
        work(client)
    except Canceled:
        _repeat(client, work, None)
    except ZetcdError:
        raise
    except BaseException:
        with contextlib.suppress(ZetcdError):
            _repeat(client, work, GRACE_SECONDS)
        raise


def _repeat(client: Calls, work: Callable[[Calls], None], timeout: float | None) -> None:
    with Client(options=client._login_options, timeout=timeout) as spare:
        work(spare._sharing_members(client))
