"""Fuzzes stored password hashes, which can come from an import or from an administrator."""

from __future__ import annotations

import re

from zetcd.actors.password_actor import verify_password

#: The hash of the password "pw".
HASH = b"$2a$04$EIWkEfLEjBD16V.pSBYPAeizYHgDMM6a0p03fyUAOfU7Fy78EMfw6"


def samples():
    return [HASH, HASH.replace(b"2a", b"2y")]


def feed(data):
    # Skip hashes with a higher cost, which are valid but slow to check.
    if not re.match(rb"\$2[aby]\$(0[5-9]|[123]\d)\$", data):
        assert not verify_password("another \0 password" * 9, data, 4)
