"""Responsible for keeping backups in an object store: S3 and what speaks like it, Google Cloud Storage, Azure.

The library obstore does the requests. Credentials come from the environment, and only from there: a machine that has
none is never asked for its own (the metadata service of a cloud), because that would also happen by mistake.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from datetime import timedelta
from itertools import chain
from typing import Final
from urllib.parse import urlsplit

import obstore
from obstore.exceptions import AlreadyExistsError, BaseError
from obstore.store import from_url

from zetcd.backup.stores.object_store import StoredObject
from zetcd.errors import InvalidArgument

#: Variables for each scheme; all of one line are needed.
_CREDENTIALS: Final = {
    "s3": (
        ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"),
    ),
    "gs": (
        ("GOOGLE_APPLICATION_CREDENTIALS",),
        ("GOOGLE_SERVICE_ACCOUNT",),
        ("GOOGLE_SERVICE_ACCOUNT_KEY",),
    ),
    "az": (
        ("AZURE_STORAGE_ACCOUNT_NAME", "AZURE_STORAGE_ACCOUNT_KEY"),
        ("AZURE_STORAGE_ACCOUNT_NAME", "AZURE_STORAGE_SAS_TOKEN"),
        ("AZURE_STORAGE_ACCOUNT_NAME", "AZURE_TENANT_ID", "AZURE_CLIENT_ID", "AZURE_CLIENT_SECRET"),
        ("AZURE_STORAGE_ACCOUNT_NAME", "AZURE_TENANT_ID", "AZURE_CLIENT_ID", "AZURE_FEDERATED_TOKEN_FILE"),
    ),
}  # fmt: skip
#: One of them may name a server without TLS.
_ENDPOINTS: Final = (
    "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT", "AZURE_STORAGE_ENDPOINT", "AZURE_ENDPOINT",
)  # fmt: skip
#: Larger objects are sent in parts.
_WHOLE_BYTES: Final = 32 * 1024 * 1024
#: An address in an error can have a signature behind the question mark.
_QUERY: Final = re.compile(r"\?\S+")
_TEXT_MAX: Final = 300


class CloudStore:
    """Objects below a URL such as ``s3://bucket/prod``; implements `ObjectStore`."""

    def __init__(
        self, url: str, *, seconds_max: float = 60.0, whole_bytes: int = _WHOLE_BYTES
    ) -> None:
        """Connect to nothing yet.

        Args:
            url: with the scheme ``s3``, ``gs`` or ``az``.
            seconds_max: longest time that a request is tried again after failures.
            whole_bytes: objects up to this size are sent in one request.

        Raises:
            InvalidArgument: credentials are missing, or the URL is wrong.
        """
        self._url = url
        self._whole_bytes = whole_bytes
        _require_credentials(urlsplit(url).scheme)
        is_clear = any(os.environ.get(each, "").startswith("http://") for each in _ENDPOINTS)
        try:
            self._store = from_url(
                url,
                client_options={"allow_http": is_clear, "timeout": timedelta(seconds=60)},
                retry_config={
                    "max_retries": 5,
                    "retry_timeout": timedelta(seconds=seconds_max),
                    "backoff": {
                        "init_backoff": timedelta(milliseconds=100),
                        "max_backoff": timedelta(seconds=5),
                        "base": 2,
                    },
                },
            )
        except (BaseError, ValueError) as error:
            raise InvalidArgument(f"{url}: {_told(error)}") from None

    @contextmanager
    def _answers(self) -> Iterator[None]:
        """Turn the library's errors into `OSError`, without anything secret."""
        try:
            yield
        except BaseError as error:
            raise OSError(f"{self._url}: {_told(error)}") from None

    def put(self, name: str, parts: Iterable[bytes]) -> bool:
        """See `ObjectStore.put`."""
        left, begun, size = iter(parts), list[bytes](), 0
        for part in left:
            begun.append(part)
            size += len(part)
            if size > self._whole_bytes:
                return self._put_large(name, chain(begun, left))
        with self._answers():
            try:
                obstore.put(self._store, name, b"".join(begun), mode="create")
            except AlreadyExistsError:
                return False
        return True

    def _put_large(self, name: str, parts: Iterator[bytes]) -> bool:
        """Send an object in parts. It cannot be made to depend on there being none: two writers write the same."""
        with suppress(FileNotFoundError):
            self.size(name)
            return False
        failures: list[Exception] = []

        def noted() -> Iterator[bytes]:
            try:
                yield from parts
            except Exception as error:
                failures.append(error)
                raise

        try:
            with self._answers():
                obstore.put(self._store, name, noted(), use_multipart=True)
        except Exception:
            if failures:
                raise failures[0] from None
            raise
        return True

    def read(self, name: str, size: int, offset: int = 0) -> bytes:
        """See `ObjectStore.read`."""
        if not size:
            return b""
        with self._answers():
            return bytes(obstore.get_range(self._store, name, start=offset, length=size))

    def size(self, name: str) -> int:
        """See `ObjectStore.size`."""
        with self._answers():
            return obstore.head(self._store, name)["size"]

    def listed(self, prefix: str = "") -> list[StoredObject]:
        """See `ObjectStore.listed`."""
        # The library knows whole folders only. Names come in order, so those before the prefix can be left out.
        folder, _, beginning = prefix.rpartition("/")
        found: list[StoredObject] = []
        with self._answers():
            for chunk in obstore.list(
                self._store, folder or None, offset=prefix if beginning else None, chunk_size=1000
            ):
                found += (StoredObject(each["path"], each["size"]) for each in chunk)
        return sorted(each for each in found if each.name.startswith(prefix))

    def folders(self) -> list[str]:
        """See `ObjectStore.folders`."""
        with self._answers():
            return sorted(obstore.list_with_delimiter(self._store)["common_prefixes"])

    def delete(self, name: str) -> None:
        """See `ObjectStore.delete`."""
        with self._answers(), suppress(FileNotFoundError):
            obstore.delete(self._store, name)

    def remove_leftovers(self) -> None:
        """See `ObjectStore.remove_leftovers`: the store has them, and a rule of the bucket can remove them."""


def _require_credentials(scheme: str) -> None:
    choices = _CREDENTIALS[scheme]
    if not any(all(os.environ.get(name) for name in names) for names in choices):
        told = "; or ".join(" and ".join(names) for names in choices)
        raise InvalidArgument(f"{scheme}:// needs credentials in the environment: {told}")


def _told(error: Exception) -> str:
    """Return the first line of an error, without anything secret."""
    text = _QUERY.sub("?…", str(error).partition("\n")[0])
    secrets = {name for choices in _CREDENTIALS.values() for names in choices for name in names}
    for name in secrets:
        if value := os.environ.get(name):
            text = text.replace(value, f"${name}")
    return text[:_TEXT_MAX]
