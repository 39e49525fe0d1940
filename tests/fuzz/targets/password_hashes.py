"""Stored password hashes, which an import or an administrator can supply."""

from __future__ import annotations

import re

from zetcd.actors.password_actor import does_fit

#: Of "pw".
HASH = b"$2a$04$EIWkEfLEjBD16V.pSBYPAeizYHgDMM6a0p03fyUAOfU7Fy78EMfw6"


def samples():
    return [HASH, HASH.replace(b"2a", b"2y")]


def feed(data):
    # A higher cost is valid, and only slower.
    if not re.match(rb"\$2[aby]\$(0[5-9]|[123]\d)\$", data):
        assert not does_fit("another \0 password" * 9, data, 4)
