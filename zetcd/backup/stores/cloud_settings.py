"""Reads obstore's credential, endpoint, certificate, proxy and timeout settings from the environment.

When no credentials are configured, obstore falls back to the instance metadata service. zetcd makes this fallback
opt-in, because a typo in a variable name would otherwise cause the machine's role to be used silently.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from zetcd.errors import InvalidArgument

#: The credential variables for each scheme. Each row is one way to authenticate, and requires all of its variables to
#: be set.
CREDENTIALS: Final = {
    "s3": (
        ("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"),
    ),
    "gs": (
        ("GOOGLE_APPLICATION_CREDENTIALS",),
        ("GOOGLE_SERVICE_ACCOUNT",),
        ("GOOGLE_SERVICE_ACCOUNT_KEY",),
    ),
    "az": (
        ("AZURE_STORAGE_ACCOUNT_NAME", "AZURE_STORAGE_ACCOUNT_KEY"),
        ("AZURE_STORAGE_ACCOUNT_NAME", "AZURE_STORAGE_SAS_TOKEN"),
        ("AZURE_STORAGE_ACCOUNT_NAME", "AZURE_TENANT_ID", "AZURE_CLIENT_ID", "AZURE_CLIENT_SECRET"),
        ("AZURE_STORAGE_ACCOUNT_NAME", "AZURE_TENANT_ID", "AZURE_CLIENT_ID", "AZURE_FEDERATED_TOKEN_FILE"),
    ),
}  # fmt: skip
#: Environment variables whose values must never appear in a message.
SECRETS: Final = (
    "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_ACCESS_KEY_ID", "GOOGLE_SERVICE_ACCOUNT_KEY",
    "AZURE_STORAGE_ACCOUNT_KEY", "AZURE_STORAGE_SAS_TOKEN", "AZURE_CLIENT_SECRET", "IDENTITY_HEADER",
)  # fmt: skip

_ENDPOINTS: Final = {
    "s3": ("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"),
    "gs": ("GOOGLE_BASE_URL",),
    "az": ("AZURE_STORAGE_ENDPOINT", "AZURE_ENDPOINT"),
}
_PREFIXES: Final = {"s3": "AWS_", "gs": "GOOGLE_", "az": "AZURE_"}
#: obstore normally reads these options from prefixed environment variables, but ignores those variables if any client
#: option is passed explicitly.
_CLIENT_OPTIONS: Final = (
    "allow_http", "timeout", "connect_timeout", "read_timeout", "pool_idle_timeout", "http1_only", "http2_only",
    "proxy_url", "proxy_ca_certificate", "proxy_excludes", "user_agent",
)  # fmt: skip
_REQUEST_SECONDS: Final = 60
#: Timeouts for large transfers assume a rate of 1 Mbit/s, because obstore does not report transfer progress.
_BYTES_PER_SECOND_MIN: Final = 125_000
_CA_FILES: Final = ("ZETCD_BACKUP_CA_FILE", "AWS_CA_BUNDLE")


def check_credentials(scheme: str, variables: Mapping[str, str], *, may_ask_metadata: bool) -> None:
    """Check that credentials are fully configured, so that obstore does not fall back to unintended ones.

    Raises:
        InvalidArgument: the credentials are missing or incomplete.
    """
    choices = CREDENTIALS[scheme]
    if any(all(variables.get(name) for name in names) for names in choices):
        return
    if not may_ask_metadata:
        listed = "; or ".join(" and ".join(names) for names in choices)
        raise InvalidArgument(
            f"{scheme}:// requires credentials in environment variables: {listed}. To use the role or identity "
            "assigned to this machine or pod, add --metadata-credentials"
        )
    is_half_a_pod_identity = (
        scheme == "s3"
        and "AWS_CONTAINER_CREDENTIALS_FULL_URI" in variables
        and "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE" not in variables
        and "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI" not in variables
    )
    if is_half_a_pod_identity:
        # Without this check, obstore would silently fall back to the node's role.
        raise InvalidArgument(
            "AWS_CONTAINER_CREDENTIALS_FULL_URI requires AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE to be set as well"
        )


def client_options(scheme: str, variables: Mapping[str, str]) -> dict[str, str | bytes | bool]:
    """Build the ``client_options`` argument for obstore.

    Raises:
        InvalidArgument: an endpoint is not a valid URL, or a certificate file cannot be read.
    """
    endpoints = [
        _endpoint(each, variables[each]) for each in _ENDPOINTS[scheme] if each in variables
    ]
    options: dict[str, str | bytes | bool] = {
        "allow_http": any(each.startswith("http://") for each in endpoints),
        "timeout": f"{_REQUEST_SECONDS}s",
    }
    for key in _CLIENT_OPTIONS:
        if value := variables.get(_PREFIXES[scheme] + key.upper()):
            options[key] = value
    for name in _CA_FILES if scheme == "s3" else _CA_FILES[:1]:
        if path := variables.get(name):
            options["root_certificate"] = _certificates(name, path)
            break
    return options


def longer_timeout(scheme: str, variables: Mapping[str, str], bytes_count: int) -> str:
    """Return an extended timeout for transferring ``bytes_count`` bytes.

    Return "" if the default timeout is sufficient or the user has configured a timeout.
    """
    seconds = bytes_count // _BYTES_PER_SECOND_MIN
    is_usual = seconds <= _REQUEST_SECONDS or variables.get(f"{_PREFIXES[scheme]}TIMEOUT")
    return "" if is_usual else f"{seconds}s"


def _endpoint(name: str, url: str) -> str:
    try:
        parts = urlsplit(url)
        is_url = parts.scheme in ("http", "https") and bool(parts.hostname) and parts.port != 0
    except ValueError:
        is_url = False
    if not is_url or " " in url:
        shown = url.rpartition("@")[2].partition("?")[0]
        limit = "a URL that includes a scheme, such as https://storage.example.com:9000"
        raise InvalidArgument(field=name, value=shown, limit=limit)
    return url


def _certificates(name: str, path: str) -> bytes:
    try:
        content = Path(path).read_bytes()
    except OSError as error:
        raise InvalidArgument(
            f"cannot read the file {path!r} specified by {name}: {error.strerror}"
        ) from None
    if b"-----BEGIN CERTIFICATE-----" not in content:
        raise InvalidArgument(field=name, value=path, limit="a file containing PEM certificates")
    return content
