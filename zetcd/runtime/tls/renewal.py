"""Reloads certificates at runtime when their files change."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable
from typing import Final

import structlog

from zetcd.runtime.files.background import in_background, keep_threads
from zetcd.runtime.tls.contexts import WatchedFiles

#: How often to check the certificate files for changes.
RENEWAL_INTERVAL_SECONDS: Final = 1.0


async def renewals[T](files: WatchedFiles, read: Callable[[], T]) -> AsyncIterator[T]:
    """Call ``read`` and yield its result each time the files change. Failed reads are retried.

    ``read`` runs in a background thread. It must perform all of the file access, so that the event loop never blocks on
    disk I/O.
    """
    log = structlog.get_logger()
    keep_threads(1)
    failure = ""
    while True:
        await asyncio.sleep(RENEWAL_INTERVAL_SECONDS)
        if not await asyncio.wrap_future(in_background(files.have_changed)) and not failure:
            continue
        try:
            found = await asyncio.wrap_future(in_background(read))
        except (OSError, ValueError) as error:
            # A file may be partially written or unreadable, or the process may have run out of file descriptors.
            if repr(error) != failure:
                log.warning(
                    "new certificates cannot be used; the old ones stay in use", error=str(error)
                )
            failure = repr(error)
            continue
        failure = ""
        yield found
        log.info("new certificates are in use", files=files.paths)
