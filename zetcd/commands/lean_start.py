"""Saves time and memory while a member imports its modules."""

from __future__ import annotations

import gc
import sys
from contextlib import contextmanager
from importlib import import_module
from typing import TYPE_CHECKING, Final, cast

if TYPE_CHECKING:
    from collections.abc import Iterator
    from types import ModuleType

    from zetcd.config import Config

#: The modules that members import on demand, because they load the cryptography package.
_CRYPTOGRAPHY: Final = (
    "cryptography.x509",
    "cryptography.hazmat.primitives.ciphers.aead",
    "zetcd.runtime.tls.chains",
)


@contextmanager
def collector_paused() -> Iterator[None]:
    """Pause the garbage collector for a block of imports, and exclude their objects from later collections.

    Nearly all of these objects live as long as the process. The block must not fork.
    """
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        gc.freeze()
        if was_enabled:
            gc.enable()


def import_now(*_names: object) -> None:
    """Load lazily imported names at this point. Passing them is their first use, so nothing is left to do."""


def import_structlog_without_rich() -> None:
    """Import structlog without loading rich and pygments.

    These libraries take up 3 MiB and are not needed, because zetcd uses plain tracebacks.
    """
    if "rich" in sys.modules:
        return
    # Setting the entry to None makes any import of rich fail, so structlog runs without it.
    sys.modules["rich"] = cast("ModuleType", None)
    try:
        import_module("structlog")
    finally:
        del sys.modules["rich"]


def preload_cryptography(config: Config) -> None:
    """Import cryptography before forking the spawner, if this member uses certificates or disk encryption.

    Preloading lets all actors share one copy of the library, and ensures that upgrading it on disk does not affect a
    running member.
    """
    sections = (config.client_transport_security, config.peer_transport_security)
    if config.encryption_key_file or any(each.cert_file for each in sections):
        with collector_paused():
            for name in _CRYPTOGRAPHY:
                import_module(name)
