"""Reads each configured certificate's expiry time, digest and key strength for metrics and warnings."""

from __future__ import annotations

import re
import warnings
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Final, NamedTuple

import structlog

from zetcd.config import TransportSecurity
from zetcd.config.rules import key_of
from zetcd.messages.node import MetricSample
from zetcd.messages.state import CertificateFile, Chain
from zetcd.telemetry.metrics import sample

if TYPE_CHECKING:
    from cryptography.x509 import Certificate

_PEM: Final = re.compile(rb"-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----")
_FILES: Final = ("cert_file", "client_cert_file", "trusted_ca_file")
_RSA_BITS_MIN: Final = 2048
#: The maximum number of certificates per file to report in metrics. A system CA bundle contains hundreds.
_LISTED_MAX: Final = 16


class CertificateSummary(NamedTuple):
    """The details of one certificate."""

    subject: bytes
    #: The expiry time, as a Unix timestamp.
    expires_at: float
    is_weak: bool
    #: The hex-encoded SHA-256 hash of the DER-encoded certificate.
    sha256: str
    certificate: Certificate


def summaries(content: bytes) -> list[CertificateSummary]:
    """Summarize each certificate in a PEM file, skipping any that only OpenSSL can parse."""
    # Import lazily, so that only members with certificates load the cryptography package.
    from cryptography import x509  # noqa: PLC0415
    from cryptography.exceptions import UnsupportedAlgorithm  # noqa: PLC0415
    from cryptography.hazmat.primitives import hashes  # noqa: PLC0415
    from cryptography.hazmat.primitives.asymmetric import rsa  # noqa: PLC0415

    found: list[CertificateSummary] = []
    for block in _PEM.findall(content):
        with (
            suppress(ValueError, TypeError, KeyError, x509.InvalidVersion, UnsupportedAlgorithm),
            # Suppress warnings about certificates that OpenSSL and Go accept, such as those with serial number 0.
            warnings.catch_warnings(action="ignore"),
        ):
            certificate = x509.load_pem_x509_certificate(block)
            key = certificate.public_key()
            is_weak = isinstance(key, rsa.RSAPublicKey) and key.key_size < _RSA_BITS_MIN
            expires_at = certificate.not_valid_after_utc.timestamp()
            digest = certificate.fingerprint(hashes.SHA256()).hex()
            subject = certificate.subject.public_bytes()
            found.append(CertificateSummary(subject, expires_at, is_weak, digest, certificate))
    return found


def certificate_files(
    security: TransportSecurity, listener: str, *, has_damaged_list: bool = False
) -> tuple[CertificateFile, ...]:
    """Describe each configured certificate file.

    If several certificates have the same subject, the latest of their expiry times is used.
    """
    files = {setting: found for setting, _, found in _files(security) if found}
    trusted = files.get("trusted-ca-file", [])
    return tuple(
        CertificateFile(
            listener=listener,
            setting=setting,
            expires=min(dict(sorted((each.subject, each.expires_at) for each in found)).values()),
            digests=tuple(sorted({each.sha256 for each in found[:_LISTED_MAX]})),
            chain=None if setting == "trusted-ca-file" else _chain(found, trusted),
            begins=0.0
            if setting == "trusted-ca-file"
            else found[0].certificate.not_valid_before_utc.timestamp(),
            has_damaged_list=has_damaged_list,
        )
        for setting, found in files.items()
    )


def _chain(shown: list[CertificateSummary], trusted: list[CertificateSummary]) -> Chain | None:
    from zetcd.runtime.tls.chains import chain_of  # noqa: PLC0415 - loads cryptography

    try:
        with warnings.catch_warnings(action="ignore"):
            return chain_of([e.certificate for e in shown], [e.certificate for e in trusted])
    except ValueError, TypeError, KeyError:
        return None  # Only OpenSSL can parse this certificate.


def certificate_metrics(files: Iterable[CertificateFile]) -> tuple[MetricSample, ...]:
    """Return metrics describing each certificate file's expiry time, digests and chain."""
    samples: list[MetricSample] = []
    for file in files:
        use = (file.listener, file.setting)
        samples.append(sample("zetcd_certificate_expiry_time_seconds", file.expires, *use))
        samples += (sample("zetcd_certificate_info", 1, *use, each) for each in file.digests)
        if (chain := file.chain) is not None:
            listed = (" ".join(sorted(each)) for each in (chain.anchors, chain.trusted))
            samples.append(sample("zetcd_certificate_chain_info", 1, *use, chain.issuer, *listed))
    return tuple(samples)


def expiry_of(security: TransportSecurity) -> float:
    """Return the Unix time at which the client-facing certificate expires, or infinity if it is unknown."""
    shown = (found[0] for setting, _, found in _files(security) if setting == "cert-file" and found)
    return min((each.expires_at for each in shown), default=float("inf"))


def warn_of_weak_keys(security: TransportSecurity) -> None:
    """Log a warning for each certificate file with a short RSA key. As in etcd, such keys are accepted."""
    for _, path, found in _files(security):
        if any(each.is_weak for each in found):
            structlog.get_logger().warning(
                f"a certificate has an RSA key of less than {_RSA_BITS_MIN} bits; replace it",
                file=path,
            )


def _files(security: TransportSecurity) -> Iterator[tuple[str, str, list[CertificateSummary]]]:
    for attribute in _FILES:
        if path := getattr(security, attribute):
            try:
                content = Path(path).read_bytes()
            except OSError:
                continue
            yield key_of(attribute), path, summaries(content)
