"""Default connection settings that depend on how zetcdctl is run.

For root on a machine that was set up by ``zetcd init``, the defaults are the local member's endpoint and certificate.
"""

from __future__ import annotations

import sys
lazy from typing import Final

from zetcd.common.saved_text import NotUtf8, plain_text
lazy from zetcd.common.environment_file import assignments

#: Only root can read this file.
PROFILE: Final = "/etc/zetcd/root.env"


def is_named_etcdctl() -> bool:
    """Return whether the program was started under etcd's name, and so defaults to the etcd API."""
    return sys.argv[0].rpartition("/")[2] == "etcdctl"


def member_profile(path: str = PROFILE) -> dict[str, str]:
    """Return default values for the global flags, keyed by flag name, and all endpoints under ``members``.

    The result is empty if the current user cannot read the profile.
    """
    try:
        with open(path, "rb") as file:  # noqa: PTH123 - a quick get does not load pathlib
            lines = plain_text(file.read(), path).split("\n")
        # Each line is parsed alone, so that an unmatched quote is harmless.
        variables = {}
        for line in lines:
            for each in assignments(line):
                is_quoted = not each.bare and each.rest[:1] in ("", "#", ";")
                written = line.partition("=")[2].strip()
                variables[each.name] = each.value if is_quoted else written.strip('"')
        flags = ("endpoints", "cacert", "cert", "key")
        members = {"members": variables.get("ZETCD_ENDPOINTS", "")}
        return members | {each: variables[f"ETCDCTL_{each.upper()}"] for each in flags}
    except NotUtf8 as error:
        sys.exit(f"Error: {error}")
    except OSError, ValueError, KeyError:
        return {}
