"""Saves memory by not importing libraries that a member does not use."""

from __future__ import annotations

import sys
from importlib import import_module
from typing import TYPE_CHECKING, Final, cast

if TYPE_CHECKING:
    from types import ModuleType

    from zetcd.config import Config

#: Modules from the cryptography package that members import on demand.
_CRYPTOGRAPHY: Final = ("cryptography.x509", "cryptography.hazmat.primitives.ciphers.aead")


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
        for name in _CRYPTOGRAPHY:
            import_module(name)
