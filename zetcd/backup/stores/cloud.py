"""Stores backups in S3, an S3-compatible server, Google Cloud Storage or Azure, using obstore."""

from __future__ import annotations

import os
import re
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from datetime import timedelta
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING, Final, cast
from urllib.parse import urlsplit

import obstore
import structlog
from obstore.exceptions import AlreadyExistsError, BaseError
from obstore.store import ObjectStore as LibraryStore
from obstore.store import from_url

from zetcd.backup.stores.cloud_settings import (
    SECRETS,
    check_credentials,
    client_options,
    longer_timeout,
)
from zetcd.backup.stores.listings import EMPTY_LISTINGS, confirmed_listing, is_past
from zetcd.backup.stores.object_store import StoredObject
from zetcd.errors import InvalidArgument

if TYPE_CHECKING:
    from obstore import PutMode
    from obstore.store import ClientConfig, RetryConfig, S3Config

#: Objects larger than this are sent as multipart uploads.
_SINGLE_PART_BYTES: Final = 32 * 1024 * 1024
_PART_BYTES_MIN: Final = 5 * 1024 * 1024
#: S3 allows 10,000 parts. The rest is a margin, because an object's size is only estimated.
_PARTS_MAX: Final = 9_000
#: Bytes in flight during a multipart upload, unless one part is larger. The parts share the available bandwidth.
_PARTS_BYTES: Final = 12 * _PART_BYTES_MIN
_CHECK_CONTENT: Final = b"zetcd checks with this file that the object store keeps what it accepts\n"
#: Matches the error that S3 returns when an upload to an Object Lock bucket has no checksum.
NEEDS_CHECKSUM: Final = re.compile(r"Content-MD5|x-amz-checksum", re.IGNORECASE)
NO_BUCKET: Final = re.compile(r"NoSuchBucket|ContainerNotFound|bucket does not exist")
_DENIED: Final = re.compile(r"AccessDenied|PermissionDenied|status: 403")
_UNSUPPORTED: Final = re.compile(r"NotImplemented|status: 501")
#: Matches the responses with which a server asks its clients to try again later.
_BUSY: Final = re.compile(r"status: (408|429|50[0234])")
#: Matches the response to a write that met another one, which may have failed too. Azure also sends it for a name that
#: is taken.
_CONFLICT: Final = re.compile(r"status: 409")
#: Matches the responses to a read that begins at the end of an object or beyond.
_NO_RANGE: Final = re.compile(r"status: 416|NotPartial")
#: Google Cloud Storage accepts one write per second to each name.
_BUSY_PAUSE_SECONDS: Final = 1.0
#: obstore also retries failures that waiting does not cure, such as a wrong endpoint, so it gets only a few attempts.
_QUICK_RETRIES: Final = 5
#: A multipart upload cannot be repeated as a whole, so obstore retries each part until the time is up.
_PART_RETRIES: Final = 1_000


#: Maps error message patterns to explanations. The first match wins.
_CAUSES: Final = tuple(
    (re.compile(pattern), advice)
    for pattern, advice in (
        (r"UnknownIssuer|BadSignature|CaUsedAsEndEntity",
         ("the server's certificate is not signed by a trusted CA: set ZETCD_BACKUP_CA_FILE to the path of the "
          "CA's PEM file")),
        (r"NotValidForName",
         "the server's certificate was issued for a different host name: use that name in the endpoint"),
        (r"InvalidCertificate",
         "the server's certificate is invalid or has expired: check the certificate and the system clock"),
        (r"InvalidMessage|InvalidContentType", "the server is not using TLS: check the endpoint's scheme and port"),
        (r"latest/api/token|latest/meta-data|computeMetadata|oauth2/token|token request|(EKS|Task) ?[Cc]red",
         "could not fetch credentials: check that a role or identity is assigned to this machine or pod"),
        (r"ConnectionRefused",
         "the connection was refused: check the endpoint and proxy settings, and make sure that the server is running"),
        (r"dns error|failed to lookup",
         "the server's host name could not be resolved: check the endpoint and the DNS settings"),
        (r"Unreachable", "there is no route to the server: check the network and proxy settings"),
        (r"TimedOut|kind: Timeout",
         "the server did not respond in time: check the endpoint, firewall and proxy settings"),
        (NO_BUCKET.pattern, "the bucket does not exist: create it, or correct the URL"),
        (r"RequestTimeTooSkewed", "this machine's clock is wrong: correct the system time"),
        (r"ExpiredToken|TokenRefreshRequired", "the credentials have expired: renew them"),
        (r"SignatureDoesNotMatch|InvalidAccessKeyId|AuthenticationFailed|InvalidToken|Unauthenticated",
         "the credentials are invalid: check the access key and secret"),
        (r"PermanentRedirect|AuthorizationHeaderMalformed|BareRedirect",
         "the bucket is in a different region: set AWS_REGION"),
        (NEEDS_CHECKSUM.pattern, "the bucket requires checksums (Object Lock): set AWS_CHECKSUM_ALGORITHM=sha256"),
        (r"QuotaExceeded|StorageFull|status: 507", "the object store is full: free up space or increase its quota"),
        (_DENIED.pattern,
         ("access is denied: the credentials must have list, read, write and delete permissions on this folder, "
          "and older Ceph servers also require s3:ListBucket on the whole bucket")),
        (_UNSUPPORTED.pattern,
         "the server does not support a required request: use a store that implements the S3 API"),
    )
)  # fmt: skip
#: Patterns for redacting URLs, which may contain a signature in the query string or a password before the host name.
_QUERY: Final = re.compile(r"\?[^\s\"]+")
_USER: Final = re.compile(r"(?<=://)[^/\s]*@")
#: obstore's count of time and attempts, which covers only the last repetition of a request.
_ATTEMPTS: Final = re.compile(r" in \S+, after \d+ retries, max_retries: \d+, retry_timeout: \S+")
_TEXT_MAX: Final = 400


class CloudStore:
    """An `ObjectStore` that stores objects under a URL such as ``s3://bucket/prod``."""

    def __init__(
        self,
        url: str,
        *,
        seconds_max: float = 60.0,
        single_part_bytes: int = _SINGLE_PART_BYTES,
        may_ask_metadata: bool = False,
        caller_retries: bool = False,
    ) -> None:
        """Configure the store without connecting to it.

        Args:
            url: an ``s3``, ``gs`` or ``az`` URL.
            seconds_max: the maximum time to spend retrying a request.
            single_part_bytes: the maximum object size to upload in a single request.
            may_ask_metadata: whether to query the platform's metadata service if the environment has no credentials.
            caller_retries: whether to report a busy server promptly instead of waiting for it.

        Raises:
            InvalidArgument: credentials are missing, or a setting is invalid.
        """
        self._url = url
        self._busy_seconds = _BUSY_PAUSE_SECONDS if caller_retries else seconds_max
        self._part_retries = _QUICK_RETRIES if caller_retries else _PART_RETRIES
        self._single_part_bytes = single_part_bytes
        scheme = urlsplit(url).scheme
        check_credentials(scheme, os.environ, may_ask_metadata=may_ask_metadata)
        self._options = cast("ClientConfig", client_options(scheme, os.environ))
        self._retries: RetryConfig = {
            "retry_timeout": timedelta(seconds=seconds_max),
            "backoff": {
                "init_backoff": timedelta(milliseconds=100),
                "max_backoff": timedelta(seconds=5),
                "base": 2,
            },
        }
        #: Checksums are enabled only once the server reports that it requires them, because some S3-compatible servers
        #: reject them.
        self._may_add_checksums = scheme == "s3"
        # Disable bulk deletion, because objects are deleted individually anyway and some servers do not support
        # DeleteObjects.
        self._s3: S3Config = {"disable_bulk_delete": True}
        #: Whether the server is assumed to honor ``If-None-Match``. Some servers ignore the header, and some reject it.
        self._has_conditions = True
        #: Whether an error can pass for the end of a listing. obstore notices one in Azure's format.
        self._hides_errors = scheme != "az"
        try:
            self._store = self._open(self._options)
        except (BaseError, ValueError) as error:
            raise InvalidArgument(self._explain_error(error)) from None

    def _explain_error(self, error: BaseException) -> str:
        secrets = [(name, os.environ[name]) for name in SECRETS if os.environ.get(name)]
        return f"{self._url}: {explain_error(error, secrets)}"

    @contextmanager
    def _translate_errors(self, *, is_of_object: bool = False) -> Iterator[None]:
        """Convert obstore errors to `OSError`. Only object lookups can raise `FileNotFoundError`."""
        try:
            yield
        except FileNotFoundError as error:
            is_missing = is_of_object and not NO_BUCKET.search(str(error))
            raise (FileNotFoundError if is_missing else OSError)(
                self._explain_error(error)
            ) from None
        except (BaseError, NotImplementedError) as error:
            if self._may_add_checksums and NEEDS_CHECKSUM.search(str(error)):
                self._add_checksums()
            kind = PermissionError if _DENIED.search(str(error)) else OSError
            raise kind(self._explain_error(error)) from None
        except BaseException as error:
            # The exception class for Rust panics cannot be imported, so match it by name.
            if type(error).__name__ != "PanicException":
                raise
            raise OSError(f"{self._explain_error(error)}: check the endpoint and region") from None

    def _add_checksums(self) -> None:
        self._may_add_checksums = False
        self._s3["checksum_algorithm"] = "SHA256"
        self._store = self._open(self._options)

    def _open(self, options: ClientConfig, retries: int = _QUICK_RETRIES) -> LibraryStore:
        retry: RetryConfig = {**self._retries, "max_retries": retries}
        if urlsplit(self._url).scheme != "s3":
            return from_url(self._url, client_options=options, retry_config=retry)
        return from_url(self._url, config=self._s3, client_options=options, retry_config=retry)

    def _options_for(self, bytes_count: int) -> ClientConfig:
        """Return options whose timeout allows a transfer of the given size to finish over a slow connection."""
        timeout = longer_timeout(urlsplit(self._url).scheme, os.environ, bytes_count)
        return {**self._options, "timeout": timeout} if timeout else self._options

    def _send[T](self, request: Callable[[LibraryStore], T], bytes_count: int = 0) -> T:
        """Send a request, and repeat it for as long as the server is busy and time remains."""
        options = self._options_for(bytes_count)
        store = self._store if options is self._options else self._open(options)
        deadline = time.monotonic() + self._busy_seconds
        while True:
            try:
                return request(store)
            except BaseError as error:
                is_busy = isinstance(error, AlreadyExistsError) or _BUSY.search(str(error))
                if not is_busy or time.monotonic() >= deadline:
                    raise
            time.sleep(_BUSY_PAUSE_SECONDS)

    def check(self, name: str) -> None:
        if self.put(name, [_CHECK_CONTENT]) and self.put(name, [_CHECK_CONTENT]):
            self._drop_conditions("ignores")
        try:
            is_kept = self.read(name, 2 * len(_CHECK_CONTENT)) == _CHECK_CONTENT
        except FileNotFoundError:
            is_kept = False
        if not is_kept or name not in [each.name for each in self.list_objects(name[:-1])]:
            raise OSError(
                f"{self._url}: the object store accepted {name}, but a subsequent read or listing did not return "
                "what was written: use a store with read-after-write consistency"
            )

    def _drop_conditions(self, behavior: str) -> None:
        self._has_conditions = False
        structlog.get_logger().warning(
            f"the object store {behavior} If-None-Match, so each write is preceded by an existence check; "
            "do not let two clusters share this folder",
            url=self._url,
        )

    def _exists(self, name: str) -> bool:
        with suppress(FileNotFoundError):
            self.size(name)
            return True
        return False

    def put(self, name: str, parts: Iterable[bytes], expected_bytes: int = 0) -> bool:
        left = iter(parts)
        started = list[bytes]()
        size = 0
        for part in left:
            started.append(part)
            size += len(part)
            if size > self._single_part_bytes:
                return self._put_large(name, chain(started, left), expected_bytes)
        content = b"".join(started)
        # A failure can reveal that the server needs checksums or rejects conditions. Each setting changes only once.
        while True:
            store, had_conditions = self._store, self._has_conditions
            try:
                return self._put_single_part(name, content)
            except OSError:
                if self._store is store and self._has_conditions == had_conditions:
                    raise

    def _put_single_part(self, name: str, content: bytes) -> bool:
        is_conditional = self._has_conditions
        if not is_conditional and self._exists(name):
            return False
        mode: PutMode = "create" if is_conditional else "overwrite"

        def write(store: LibraryStore) -> bool:
            try:
                obstore.put(store, name, content, mode=mode)
            except AlreadyExistsError as error:
                if _CONFLICT.search(str(error)) and not self._exists(name):
                    raise
                return False
            return True

        with self._translate_errors():
            try:
                return self._send(write, len(content))
            except BaseError as error:
                if is_conditional and _UNSUPPORTED.search(str(error)):
                    self._drop_conditions("rejects")
                raise

    def _put_large(self, name: str, parts: Iterator[bytes], expected_bytes: int) -> bool:
        """Store an object using a multipart upload.

        Multipart uploads cannot be conditional, so the last of several concurrent writers wins.
        """
        if self._exists(name):
            return False
        failures: list[Exception] = []

        def noted() -> Iterator[bytes]:
            try:
                yield from parts
            except Exception as error:
                failures.append(error)
                raise

        size = max(_PART_BYTES_MIN, expected_bytes // _PARTS_MAX)
        at_once = max(1, _PARTS_BYTES // size)
        try:
            with self._translate_errors():
                store = self._open(self._options_for(at_once * size), self._part_retries)
                obstore.put(
                    store,
                    name,
                    noted(),
                    use_multipart=True,
                    chunk_size=size,
                    max_concurrency=at_once,
                )
        except Exception:
            if failures:
                raise failures[0] from None
            raise
        return True

    def read(self, name: str, size: int, offset: int = 0) -> bytes:
        if not size:
            return b""
        with self._translate_errors(is_of_object=True):
            try:
                return bytes(
                    self._send(lambda store: store.get_range(name, start=offset, length=size), size)
                )
            except BaseError as error:
                if _NO_RANGE.search(str(error)) and self.size(name) <= offset:
                    return b""
                raise

    def size(self, name: str) -> int:
        with self._translate_errors(is_of_object=True):
            return self._send(lambda store: store.head(name))["size"]

    def list_objects(
        self, prefix: str = "", start: str = "", *, is_hint: bool = False
    ) -> list[StoredObject]:
        # obstore can only list entire folders. The listing is sorted, so use an offset to skip the names that sort
        # before the prefix, and stop at the first page that goes past it.
        folder, _, beginning = prefix.rpartition("/")
        offset = max(prefix if beginning else "", start)

        def list_folder(after: str, store: LibraryStore) -> list[StoredObject]:
            found: list[StoredObject] = []
            for chunk in obstore.list(store, folder or None, offset=after or None, chunk_size=1000):
                found += (StoredObject(each["path"], each["size"]) for each in chunk)
                if found and is_past(found[-1], prefix):
                    break
            found.sort()
            return found

        def list_after(name: str) -> list[StoredObject]:
            with self._translate_errors():
                return self._send(partial(list_folder, name or offset))

        found = (
            confirmed_listing(list_after, self._exists, prefix, self._busy_seconds)
            if self._hides_errors and not is_hint
            else list_after("")
        )
        if found is None:
            raise OSError(
                f"{self._url}: the object store does not complete the listing of {prefix or '/'}: try again later"
            )
        return [each for each in found if each.name.startswith(prefix)]

    def folders(self) -> list[str]:
        found: set[str] = set()
        for _ in range(EMPTY_LISTINGS):
            with self._translate_errors():
                found = set(self._send(obstore.list_with_delimiter)["common_prefixes"])
            if found:
                break
        if found and self._hides_errors:
            # Folders cannot be listed from an offset, so look for objects after the last one. "0" follows "/".
            later = self.list_objects(start=max(f"{each}/" for each in found)[:-1] + "0")
            found.update(each.name.partition("/")[0] for each in later if "/" in each.name)
        return sorted(found)

    def delete(self, name: str) -> None:
        with suppress(FileNotFoundError), self._translate_errors(is_of_object=True):
            self._send(lambda store: store.delete(name))

    def remove_leftovers(self) -> None:
        """Do nothing. Cleaning up incomplete uploads is left to the bucket's lifecycle rules."""


def explain_error(error: BaseException, secrets: Iterable[tuple[str, str]]) -> str:
    """Format an error as a single line with the cause, a suggested fix and obstore's original message.

    The values in ``secrets`` are redacted.

    The first line of an obstore error is often just "error sending request", so the cause has to be taken from the
    debug text that follows.
    """
    whole = str(error)
    text = " ".join(whole.partition("\n\nDebug source")[0].split())
    for name, value in secrets:
        text = text.replace(value, f"${name}")
    text = _USER.sub("", _QUERY.sub("?…", _ATTEMPTS.sub("", text)))
    text = "".join(each if each.isprintable() else "?" for each in text[:_TEXT_MAX])
    advice = next((advice for pattern, advice in _CAUSES if pattern.search(whole)), "")
    return f"{advice} ({text})" if advice else text
