"""Converts source connection options to and from the environment variables in ``standby.env``."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

from zetcd.common.saved_text import decode_text
from zetcd.standby.source import SourceOptions

#: The environment file for the replicator's systemd unit, stored next to ``config.toml``.
FILE_NAME: Final = "standby.env"
_PREFIX: Final = "ZETCD_STANDBY_"
_ASSIGNMENT: Final = re.compile(
    rf"""^[ \t]*{_PREFIX}(\w+)=(?:"((?:[^"\\]|\\.)*)"|'([^']*)'|([^\n]*))""",
    re.MULTILINE | re.DOTALL,
)


def from_options(options: SourceOptions) -> dict[str, str]:
    """Return the environment variables that represent these options."""
    values = {
        "FROM": ",".join(options.endpoints),
        "CACERT": options.tls.ca_file,
        "CERT": options.tls.cert_file,
        "KEY": options.tls.key_file,
        "USER": options.user,
        "PASSWORD": options.password,
    }
    return {_PREFIX + name: value for name, value in values.items() if value}


def read(directory: Path) -> dict[str, str]:
    """Read ``standby.env`` into a dict keyed by flag name. The dict is empty if the file does not exist."""
    try:
        text = decode_text((directory / FILE_NAME).read_bytes(), "replace")
    except FileNotFoundError:
        return {}
    return {
        name.lower(): re.sub(r'\\([\\"$`])', r"\1", double) or single or plain.strip()
        for name, double, single, plain in _ASSIGNMENT.findall(text)
    }
