"""Finds the cause of a failed request in obstore's error, and names the next step.

The first line of such an error is often only "error sending request". The cause is in the debug text below it.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

#: What S3 answers to an upload without a checksum if the bucket has Object Lock.
NEEDS_CHECKSUM: Final = re.compile(r"Content-MD5|x-amz-checksum", re.IGNORECASE)
NO_BUCKET: Final = re.compile(r"NoSuchBucket|ContainerNotFound|bucket does not exist")

#: What the whole text contains, and what that means; the first match counts.
_CAUSES: Final = tuple(
    (re.compile(pattern), advice)
    for pattern, advice in (
        (r"UnknownIssuer|BadSignature|CaUsedAsEndEntity",
         "the server's certificate is not signed by a trusted authority: name its PEM file in ZETCD_BACKUP_CA_FILE"),
        (r"NotValidForName", "the server's certificate is for another name: use that name in the endpoint"),
        (r"InvalidCertificate", "the server's certificate is invalid or expired: check it, and the clock"),
        (r"InvalidMessage|InvalidContentType", "the server does not speak TLS: check the endpoint's scheme and port"),
        (r"latest/api/token|latest/meta-data|computeMetadata|oauth2/token|token request|(EKS|Task) ?[Cc]red",
         "no credentials could be fetched: check that this machine or pod has a role or identity"),
        (r"ConnectionRefused", "the connection was refused: check the endpoint, the proxy, and that the server runs"),
        (r"dns error|failed to lookup", "the server's name was not found: check the endpoint and the name server"),
        (r"Unreachable", "there is no route to the server: check the network and the proxy"),
        (r"TimedOut|kind: Timeout", "the server did not answer in time: check the endpoint, firewalls and the proxy"),
        (NO_BUCKET.pattern, "the bucket does not exist: create it, or correct the URL"),
        (r"RequestTimeTooSkewed", "this machine's clock is wrong: set it"),
        (r"ExpiredToken|TokenRefreshRequired", "the credentials have expired: renew them"),
        (r"SignatureDoesNotMatch|InvalidAccessKeyId|AuthenticationFailed|InvalidToken|Unauthenticated",
         "the credentials are wrong: check the key and its secret"),
        (r"PermanentRedirect|AuthorizationHeaderMalformed|BareRedirect",
         "the bucket is in another region: set AWS_REGION"),
        (NEEDS_CHECKSUM.pattern, "the bucket needs checksums (Object Lock): set AWS_CHECKSUM_ALGORITHM=sha256"),
        (r"QuotaExceeded|StorageFull|status: 507", "the object store is full: free space or raise its quota"),
        (r"AccessDenied|PermissionDenied|status: 403",
         "access is denied: the credentials need permission to list, read, write and delete in this folder"),
        (r"NotImplemented", "the server lacks a feature: archives need conditional writes (If-None-Match)"),
    )
)  # fmt: skip
#: A URL can have a signature behind the question mark, and a password before the host.
_QUERY: Final = re.compile(r"\?[^\s\"]+")
_USER: Final = re.compile(r"(?<=://)[^/\s]*@")
_TEXT_MAX: Final = 400


def explained(error: BaseException, secrets: Iterable[tuple[str, str]]) -> str:
    """Return one line with cause, next step and the library's words; ``secrets`` (name, value) are left out."""
    whole = str(error)
    text = " ".join(whole.partition("\n\nDebug source")[0].split())
    for name, value in secrets:
        text = text.replace(value, f"${name}")
    text = _USER.sub("", _QUERY.sub("?…", text))
    text = "".join(each if each.isprintable() else "?" for each in text[:_TEXT_MAX])
    advice = next((advice for pattern, advice in _CAUSES if pattern.search(whole)), "")
    return f"{advice} ({text})" if advice else text
