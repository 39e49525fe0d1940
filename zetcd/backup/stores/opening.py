"""Opens an object store given its URL."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Final
from urllib.parse import unquote, urlsplit

from zetcd.backup.stores.directory import DirectoryStore, is_directory
from zetcd.backup.stores.object_store import ObjectStore
from zetcd.common.extras import install_command
from zetcd.errors import InvalidArgument
lazy from zetcd.backup.stores.cloud import CloudStore

_CLOUDS: Final = ("s3", "gs", "az")


def open_store(
    url: str, field: str, *, may_ask_metadata: bool = False, caller_retries: bool = False
) -> ObjectStore:
    """Open the object store at ``url``. A plain directory path is also accepted.

    Args:
        url: the store's location, such as ``file:///backups/prod`` or ``s3://bucket/prod``.
        field: the option name to use in error messages.
        may_ask_metadata: whether credentials may be fetched from the cloud provider's metadata service.
        caller_retries: whether to report a busy server promptly instead of waiting for it.

    Raises:
        InvalidArgument: the location does not exist or cannot be used.
        OSError: the directory cannot be examined.
    """
    path = Path(url)
    if "://" in url or url.startswith("file:"):
        parts = urlsplit(url)
        if parts.scheme in _CLOUDS:
            return _cloud(
                url, field, may_ask_metadata=may_ask_metadata, caller_retries=caller_retries
            )
        is_local = parts.netloc in ("", "localhost") and parts.path.startswith("/")
        if parts.scheme != "file" or not is_local or parts.query or parts.fragment:
            raise InvalidArgument(
                field=field,
                value=url,
                limit="a URL such as file:///backups/prod, s3://bucket/prod, gs://… or az://…",
            )
        path = Path(unquote(parts.path))
    if not is_directory(path):
        raise InvalidArgument(
            f"{field} is {url!r}, but the directory {path} does not exist: mount the disk or create the directory"
        )
    return DirectoryStore(path)


def destination_of(url: str) -> str:
    """Return the canonical form of a URL that has already been validated by `open_store`."""
    parts = urlsplit(url)
    if parts.scheme in _CLOUDS and "://" in url:
        return url.rstrip("/")
    path = Path(unquote(parts.path) if url.startswith("file:") else url).resolve()
    return os.fsencode(path).decode(errors="replace")


def _cloud(url: str, field: str, *, may_ask_metadata: bool, caller_retries: bool) -> ObjectStore:
    parts = urlsplit(url)
    if "@" in parts.netloc or not parts.netloc or parts.query or parts.fragment:
        # Keep the URL out of the error message, because it may contain a password.
        raise InvalidArgument(
            f"{field} must specify only a bucket and a folder, such as {parts.scheme}://bucket/prod; pass "
            "credentials in environment variables"
        )
    try:
        return CloudStore(url, may_ask_metadata=may_ask_metadata, caller_retries=caller_retries)
    except ModuleNotFoundError as error:
        if error.name != "obstore":
            raise
        raise InvalidArgument(
            f"{parts.scheme}:// requires the obstore package: {install_command('backup')}"
        ) from None
