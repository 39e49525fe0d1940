"""Decides whether a command that stands in for ``etcdctl`` means the etcd API or the native protocol."""

from __future__ import annotations

import re
from functools import cache
from pathlib import Path
from typing import Final

from zetcd.client.options import DEFAULT_PORT, parse_endpoint
from zetcd.client.ports import PortService, address_of, service_at
from zetcd.commands.etcd_image import is_in_etcd_image

ETCD_ENDPOINT: Final = "127.0.0.1:2379"
#: The ending of etcd's client port and of its customary variations, such as 22379.
_ETCD_PORT: Final = "2379"


def plain_endpoint(typed: str) -> str:
    """Rewrite the forms of an endpoint that only etcdctl accepts: no host, needless brackets, a path, or ``unix:``.

    >>> [plain_endpoint(x) for x in (":2379", "http://[10.0.0.1]:1/v3", "unix:a.sock", "[::1]:1")]
    ['127.0.0.1:2379', 'http://10.0.0.1:1', 'unix://a.sock', '[::1]:1']
    """
    text = typed.strip()
    if socket := re.fullmatch(r"(unixs?):(?://)?(?!\d+$)(.*)", text):
        return f"{socket[1]}://{socket[2]}"
    text = re.sub(r"(?i)^(https?://[^/?#]+).*", r"\1", text)
    text = re.sub(r"^(\w+://)?\[([^:\]]+)\]", r"\1\2", text)
    return re.sub(r"(?i)^(http://|tcp://)?(?=:\d+$)", r"\g<1>127.0.0.1", text)


@cache
def is_for_etcd_api(endpoints: tuple[str, ...]) -> bool:
    """Return whether those of ``endpoints`` that have no scheme belong to the etcd API.

    A port that is not recognizably etcd's is probed, because it may be a native port.
    """
    bare = [address_of(parse_endpoint(each)) for each in endpoints if "://" not in each]
    if any(str(port).endswith(_ETCD_PORT) for _, port in bare):
        return True
    services = (service_at(host, port) for host, port in bare)
    return (
        next((each for each in services if each is not PortService.UNKNOWN), None)
        is PortService.ETCD
    )


@cache
def has_only_etcd_port() -> bool:
    """Return whether this is a container of the image ``etcd``, whose member opens no native port by default."""
    return is_in_etcd_image() and service_at("127.0.0.1", DEFAULT_PORT) is not PortService.NATIVE


def is_native_key(path: str) -> bool:
    """Return whether ``path`` is a key file for the native protocol, as opposed to a PEM file for TLS."""
    try:
        # Do not consume a pipe, which can be read only once.
        return Path(path).is_file() and b"-----BEGIN" not in Path(path).read_bytes()
    except OSError:
        return False
