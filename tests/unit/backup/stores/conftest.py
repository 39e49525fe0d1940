"""Fixtures that keep all requests on the local machine, regardless of its environment variables."""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.ports import free_ports
from tests.s3_server import S3Server, s3_server

SECRET = "c2VjcmV0LXNlY3JldA"


@pytest.fixture(autouse=True)
def closed_port(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> str:
    """Point all cloud service endpoints at an unused loopback port."""
    for name in list(os.environ):
        is_cloud = name.startswith(("AWS_", "GOOGLE_", "GCE_", "AZURE_", "IDENTITY_", "ZETCD_"))
        if is_cloud or name.lower().endswith("_proxy") or name == "SERVICE_ACCOUNT":
            monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    address = f"127.0.0.1:{free_ports(1)[0]}"
    for name in ("GCE_METADATA_HOST", "GCE_METADATA_IP"):
        monkeypatch.setenv(name, address)
    for name in (
        "AWS_METADATA_ENDPOINT", "AWS_ENDPOINT_URL", "GOOGLE_BASE_URL", "IDENTITY_ENDPOINT", "AZURE_STORAGE_ENDPOINT",
    ):  # fmt: skip
        monkeypatch.setenv(name, f"http://{address}")
    return address


@pytest.fixture
def server(monkeypatch: pytest.MonkeyPatch) -> Iterator[S3Server]:
    with s3_server() as made:
        monkeypatch.setenv("AWS_ENDPOINT_URL", made.url)
        monkeypatch.setenv("AWS_ACCESS_KEY_ID", "somebody")
        monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", SECRET)
        yield made
