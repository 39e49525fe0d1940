"""Converts source connection options to and from the environment variables in ``standby.env``."""

from __future__ import annotations

import re
from collections.abc import Callable
from pathlib import Path
from typing import Final

from zetcd.common.environment_file import assignments
from zetcd.common.saved_text import decode_text, with_newlines
from zetcd.config.installation import comment_warnings
from zetcd.config.loading import read_saved
from zetcd.standby.source import SourceOptions

#: The environment file for the replicator's systemd unit, stored next to ``config.toml``.
FILE_NAME: Final = "standby.env"
_PREFIX: Final = "ZETCD_STANDBY_"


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


def read(directory: Path, warn: Callable[[str], None] = lambda _: None) -> dict[str, str]:
    """Read ``standby.env`` into a dict keyed by flag name. The dict is empty if the file does not exist.

    ``warn`` is told of the lines that probably do not mean what their author intended.
    """
    file = directory / FILE_NAME
    try:
        text = decode_text(read_saved(file), file)
    except FileNotFoundError:
        return {}
    for warning in comment_warnings(with_newlines(text), file):
        warn(warning)
    found = [each for each in assignments(text, _PREFIX, skips_blanks=False) if each.is_portable]
    gaps = zip([0, *(e.end for e in found)], [*(e.start for e in found), len(text)], strict=True)
    unread = with_newlines("".join(text[start:end] for start, end in gaps))
    for name in re.findall(rf"(?m)^[^#;\n]*?({_PREFIX}\w+)", unread):
        warn(f"{name} in {file} is ignored, because its line does not begin with {name}=")
    for name in [each.name for each in found if each.bare.startswith(("'", '"'))]:
        warn(
            f"{name} in {file} keeps its quotes, because they do not enclose all that follows {name}="
        )
    return {each.name.removeprefix(_PREFIX).lower(): each.value for each in found}
