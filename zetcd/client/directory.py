"""Reads the directory that ``zetcd grant`` writes. Every release has written these files in the same form.

``client.env`` lists the members' ``https://`` URLs, ``owner`` begins with the user's name, ``password`` holds the
password, and ``members.pub`` the members' keys.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Final

from zetcd.client.arguments import wrong_type
from zetcd.client.curve import CurveOptions
from zetcd.client.options import FROM_OPTIONS, ClientOptions, is_web, merge_options
from zetcd.client.web import TlsOptions, parse_web_address
from zetcd.common.environment_file import assignments
from zetcd.common.saved_text import plain_text
from zetcd.errors import InvalidArgument

#: ``zetcd init`` and ``zetcd join`` serve the native protocol this far above the etcd API's port.
_NATIVE_PORT_OFFSET: Final = 3
_ADVICE: Final = "copy the whole directory that zetcd grant wrote, and let this user read its files"


def native_url(client_url: str) -> str:
    """Derive a member's native URL from ``client_url``, since the etcd API's member list does not include it.

    >>> native_url("https://[::1]:2379")
    'tcp://[::1]:2382'
    """
    address = parse_web_address(client_url)
    return str(address._replace(scheme="tcp", port=address.port + _NATIVE_PORT_OFFSET))


def options_from_directory(
    path: str | os.PathLike[str], endpoints: str | Iterable[str], given: Mapping[str, object]
) -> ClientOptions:
    """Return the ``given`` fields of `ClientOptions`, and read only the files that are needed for the others."""
    if not isinstance(path, str | os.PathLike):
        raise wrong_type("path", path, "str or a Path")
    if path == "":
        raise InvalidArgument(field="path", value=path, limit="a directory from zetcd grant")
    directory = Path(path)
    if endpoints is FROM_OPTIONS:
        endpoints = _native_urls(directory / "client.env")
    urls = merge_options(None, endpoints, None).endpoints
    fields: dict[str, Any] = {**given, "endpoints": urls}
    if is_web(urls[0]):
        if "tls" not in fields:
            ca, cert, key = (
                _key_file(directory / e) for e in ("ca.crt", "client.crt", "client.key")
            )
            fields["tls"] = TlsOptions(ca_file=ca, cert_file=cert, key_file=key)
        return ClientOptions(**fields)
    if "curve" not in fields:
        fields["curve"] = CurveOptions(server_keys_file=_key_file(directory / "members.pub"))
    if "user" not in fields:
        fields["user"] = _read(directory / "owner").split()[0]
    if "password" not in fields:
        advice = f"{_ADVICE}. Only the user's first grant writes this file, so you can also pass password="
        fields["password"] = _read(directory / "password", advice).rstrip("\n")
    return ClientOptions(**fields)


def _native_urls(file: Path) -> list[str]:
    urls = {each.name: each.value for each in assignments(_read(file))}.get("ETCDCTL_ENDPOINTS", "")
    try:
        return [native_url(each.strip()) for each in urls.split(",")]
    except InvalidArgument:
        limit = "the members' https:// URLs, separated by commas"
        raise InvalidArgument(
            field=f"ETCDCTL_ENDPOINTS in {file}", value=urls, limit=limit
        ) from None


def _key_file(file: Path) -> str:
    """Return the path of a file that the transport loads, whose errors would advise options instead."""
    _read(file)
    return str(file)


def _read(file: Path, advice: str = _ADVICE) -> str:
    try:
        text = plain_text(file.read_bytes(), file)
    except OSError as error:
        raise InvalidArgument(
            f"cannot read {file.absolute()}: {error.strerror}; {advice}"
        ) from None
    if not text.strip():
        raise InvalidArgument(f"{file.absolute()} is empty; {advice}")
    return text
