"""Generates self-signed certificates for ``auto-tls``. They provide encryption but not authentication."""

from __future__ import annotations

import datetime as dt
import os
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from cryptography import x509

from zetcd.common.keys.authority import certificate_pem, key_pem, new_self_signed
from zetcd.common.presence import is_file

_YEAR_SECONDS: Final = 365 * 24 * 3600


def self_signed(directory: Path, hosts: Iterable[str], years: int) -> tuple[Path, Path]:
    """Return the certificate and key paths in ``directory``.

    New files are generated if the existing ones are missing or invalid.

    Args:
        directory: where to store the files. As in etcd, this is ``<data-dir>/fixtures/client`` or ``…/peer``.
        hosts: the host names and IP addresses to include in the certificate.
        years: the validity period for a newly generated certificate.

    Raises:
        OSError: the files cannot be written.
    """
    certificate, key = directory / "cert.pem", directory / "key.pem"
    if not _is_valid(certificate) or not is_file(key):
        directory.mkdir(parents=True, exist_ok=True, mode=0o700)
        now = time.time()
        pair = new_self_signed(sorted(set(hosts)), now, now + years * _YEAR_SECONDS)
        _write(key, key_pem(pair.key))
        _write(certificate, certificate_pem(pair.certificate))
    return certificate, key


def _is_valid(certificate: Path) -> bool:
    try:
        found = x509.load_pem_x509_certificate(certificate.read_bytes())
    except OSError, ValueError:
        return False
    now = dt.datetime.now(dt.UTC)
    return found.not_valid_before_utc <= now < found.not_valid_after_utc


def _write(path: Path, content: bytes) -> None:
    """Write a file that only its owner can read."""
    descriptor = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC, 0o600)
    with os.fdopen(descriptor, "wb") as file:
        file.write(content)
