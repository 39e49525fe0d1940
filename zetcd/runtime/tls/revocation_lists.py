"""Reads certificate revocation lists, and decides who counts as revoked while their file is damaged.

Invariant: damage to the file never admits a certificate that the intact file would refuse and was known to refuse. If
nothing is known, because the file has been damaged since the listener started, every certificate is refused.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final, NamedTuple

_BEGIN: Final = b"-----BEGIN X509 CRL"
_END: Final = b"-----END X509 CRL"
#: Matches a PEM list, even if it is cut off, or the tag and length that begin a DER list and never occur in text.
_LIST: Final = re.compile(
    rb"-----BEGIN X509 CRL.*?(?:-----END X509 CRL-----|(?=-----BEGIN|0[\x81-\x84])|\Z)"
    rb"|0(\x81.|\x82..|\x83...|\x84....)",
    re.DOTALL,
)
#: Matches what is left of a DER list that was cut off within its tag and length.
_DER_START: Final = re.compile(rb"0([\x81-\x84].{0,3})?", re.DOTALL)


class Revocations(NamedTuple):
    """What is known about revoked certificates."""

    serials: frozenset[int] = frozenset()
    #: Whether the file has a damaged list, or no list at all.
    is_damaged: bool = False
    #: Whether the file has never been seen intact, so that any certificate may be revoked.
    refuses_all: bool = False

    def after(self, earlier: Revocations) -> Revocations:
        """Return what holds if this reading of the file follows ``earlier``."""
        if not self.is_damaged:
            return self
        return self._replace(
            serials=self.serials | earlier.serials, refuses_all=earlier.refuses_all
        )


def read_revocations(path: str) -> Revocations:
    """Read all lists in a PEM or DER file, if a path is given. Raise `OSError` if the file is unreadable."""
    if not path:
        return Revocations()
    content = Path(path).read_bytes()
    serials: set[int] = set()
    position = intact = 0
    is_damaged = False
    while found := _LIST.search(content, position):
        is_damaged |= _END in content[position : found.start()]
        position = found.end()
        end = position + (int.from_bytes(found[1][1:]) if found[1] else 0)
        listed = _serials_of(content[found.start() : end])
        if listed is None:
            is_damaged = True
        else:
            serials |= listed
            position, intact = end, intact + 1
    is_damaged |= not intact or _is_remnant(content[position:])
    return Revocations(frozenset(serials), is_damaged, refuses_all=is_damaged)


def _is_remnant(rest: bytes) -> bool:
    """Return whether the bytes after the last list show another one that has lost its beginning or its end."""
    line = rest.strip().rpartition(b"\n")[2]
    is_cut_off = bool(line) and _BEGIN.startswith(line)
    return is_cut_off or _END in rest or bool(_DER_START.fullmatch(rest.lstrip()))


def _serials_of(content: bytes) -> set[int] | None:
    from cryptography import x509  # noqa: PLC0415 - only members with certificates load it

    read = x509.load_pem_x509_crl if content.startswith(_BEGIN) else x509.load_der_x509_crl
    try:
        return {each.serial_number for each in read(content)}
    except ValueError, x509.InvalidVersion:
        return None
