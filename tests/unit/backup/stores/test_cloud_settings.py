"""Tests for platform-provided credentials, certificates and proxies, and for diagnosing each failure.

All services are fakes that listen on loopback. See ``conftest.py``.
"""

from __future__ import annotations

import json
import ssl
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from tests.certificates import Authority
from tests.s3_server import Answer, S3Server, s3_server
from tests.unit.backup.history import History
from tests.unit.commands.backup.command_line import run
from zetcd.backup.stores.cloud_settings import check_credentials, longer_timeout
from zetcd.backup.stores.opening import open_store
from zetcd.errors import ExitCode, InvalidArgument

cloud = pytest.importorskip("zetcd.backup.stores.cloud", reason="zetcd[backup] is not installed")

_AWS = {
    "AccessKeyId": "ROLE",
    "SecretAccessKey": "s",
    "Token": "session",
    "Expiration": "2099-01-01T00:00:00Z",
}
_TOKEN = {"access_token": "session", "expires_in": 3600, "expires_on": str(int(time.time()) + 3600)}
_ROLES = "/latest/meta-data/iam/security-credentials/"


class Metadata(S3Server):
    """A fake server that mimics the metadata services of AWS, Google Cloud and Azure."""

    def answer(self, method: str, path: str, head: dict[str, str], body: bytes) -> Answer:
        has_token = head.get("x-aws-ec2-metadata-token") == "imds"
        for start, is_allowed, content in (
            ("/latest/api/token", method == "PUT", "imds"),
            (f"{_ROLES}role", has_token, json.dumps(_AWS)),
            (_ROLES, has_token, "role"),
            ("/pod", head.get("authorization") == "pod-token", json.dumps(_AWS)),
            ("/computeMetadata/", head.get("metadata-flavor") == "Google", json.dumps(_TOKEN)),
            ("/identity", head.get("metadata") == "true", json.dumps(_TOKEN)),
        ):
            if path.startswith(start) and is_allowed:
                return Answer(200, content.encode())
        return Answer(401)


@pytest.fixture
def metadata(monkeypatch: pytest.MonkeyPatch, server: S3Server) -> Iterator[S3Server]:
    with s3_server(Metadata) as made:
        for name, value in {
            "AWS_METADATA_ENDPOINT": made.url,
            "GCE_METADATA_HOST": made.url.removeprefix("http://"),
            "IDENTITY_ENDPOINT": f"{made.url}/identity",
            "GOOGLE_BASE_URL": server.url,
            "AZURE_STORAGE_ENDPOINT": server.url,
            "AZURE_STORAGE_ACCOUNT_NAME": "account",
        }.items():
            monkeypatch.setenv(name, value)
        monkeypatch.delenv("AWS_ACCESS_KEY_ID")
        monkeypatch.delenv("AWS_SECRET_ACCESS_KEY")
        yield made


@pytest.mark.parametrize(
    ("url", "asked"),
    [
        ("s3://b", "/latest/api"),
        ("s3://b", "/pod"),
        ("gs://b", "/computeMetadata"),
        ("az://b", "/identity"),
    ],
    ids=["instance role", "EKS Pod Identity", "GKE", "Azure"],
)
def test_a_metadata_service_is_asked_only_if_that_is_allowed(
    server: S3Server, metadata: S3Server, monkeypatch, tmp_path: Path, url: str, asked: str
) -> None:
    if asked == "/pod":
        (tmp_path / "token").write_text("pod-token")
        monkeypatch.setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", f"{metadata.url}/pod")
        monkeypatch.setenv("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", str(tmp_path / "token"))
    refused = run("list", url)
    assert (refused.exit_code, "--metadata-credentials" in refused.output) == (ExitCode.USAGE, True)
    assert (metadata.seen, server.seen) == ([], [])
    assert open_store(url, "--to", may_ask_metadata=True).put("a", [b"1"])
    assert metadata.seen[0][1].startswith(asked)
    ((_, _, head),) = server.seen
    assert (
        head.get("x-amz-security-token") == "session" or head["authorization"] == "Bearer session"
    )


@pytest.mark.usefixtures("metadata")
def test_the_option_and_its_variable_reach_the_store(monkeypatch, tmp_path) -> None:
    History(tmp_path / "member").close()
    done = run(
        "run",
        "--data-dir",
        tmp_path / "member",
        "--to",
        "s3://b/prod",
        "--once",
        "--metadata-credentials",
    )
    assert done.exit_code == 0, done.output
    monkeypatch.setenv("ZETCD_METADATA_CREDENTIALS", "1")
    assert "1 segment" in run("list", "s3://b/prod").output
    assert "Restored entries" in run("verify", "s3://b/prod").output


def test_the_variables_of_containers_are_checked_before_any_request() -> None:
    ecs = {"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "/v2/credentials/x"}
    check_credentials("s3", ecs, may_ask_metadata=True)
    with pytest.raises(InvalidArgument, match="--metadata-credentials"):
        check_credentials("s3", ecs, may_ask_metadata=False)
    with pytest.raises(InvalidArgument, match="requires AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"):
        check_credentials("s3", {"AWS_CONTAINER_CREDENTIALS_FULL_URI": "x"}, may_ask_metadata=True)


def failure(url: str = "s3://bucket", **options: bool) -> str:
    with pytest.raises(OSError) as caught:
        cloud.CloudStore(url, seconds_max=0.0, **options).check("c1/write-check")
    assert not isinstance(caught.value, FileNotFoundError)
    assert "\n" not in str(caught.value)
    return str(caught.value)


@pytest.mark.usefixtures("metadata")
def test_a_machine_without_a_role_is_told_so(monkeypatch, closed_port: str) -> None:
    monkeypatch.setenv("AWS_METADATA_ENDPOINT", f"http://{closed_port}")
    assert "a role or identity is assigned" in failure(may_ask_metadata=True)


@pytest.mark.usefixtures("server")
def test_a_private_authority_is_named_by_a_variable(monkeypatch, tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    issued = authority.issue("store", addresses=("127.0.0.1",))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(issued.certificate, issued.key)
    with s3_server(tls=context) as secure:
        monkeypatch.setenv("AWS_ENDPOINT_URL", secure.url.replace("http", "https"))
        assert "trusted CA" in failure()
        monkeypatch.setenv("AWS_CA_BUNDLE", str(authority.file))
        assert open_store("s3://bucket", "--to").put("a", [b"1"])
    for wrong in (tmp_path / "missing", issued.key):
        monkeypatch.setenv("ZETCD_BACKUP_CA_FILE", str(wrong))
        with pytest.raises(InvalidArgument, match="ZETCD_BACKUP_CA_FILE"):
            open_store("s3://bucket", "--to")


@pytest.mark.parametrize("variable", ["AWS_PROXY_URL", "HTTP_PROXY"])
def test_a_proxy_is_used(server: S3Server, monkeypatch, closed_port: str, variable: str) -> None:
    monkeypatch.setenv("AWS_ENDPOINT_URL", f"http://{closed_port}")
    assert "the connection was refused" in failure()
    monkeypatch.setenv(variable, server.url)
    assert open_store("s3://bucket", "--to").put("a", [b"1"])
    assert server.seen[0][1] == f"http://{closed_port}/bucket/a"


def test_only_large_transfers_get_more_time_and_only_by_default() -> None:
    assert longer_timeout("s3", {}, 60_000_000) == "480s"
    assert not longer_timeout("s3", {}, 4_000_000)
    assert not longer_timeout("s3", {"AWS_TIMEOUT": "60s"}, 60_000_000)


def test_a_time_out_is_taken_from_the_environment(server: S3Server, monkeypatch) -> None:
    monkeypatch.setenv("AWS_TIMEOUT", "50ms")
    # The server cannot respond while its lock is held.
    with server.lock:
        assert "did not respond in time" in failure()


@pytest.mark.parametrize(
    "endpoint", ["127.0.0.1:9000", "", "http://", "ftp://127.0.0.1", "http://127.0.0.1:x"]
)
@pytest.mark.usefixtures("server")
def test_an_endpoint_must_be_a_url(monkeypatch, endpoint: str) -> None:
    monkeypatch.setenv("AWS_ENDPOINT_URL", endpoint)
    done = run("list", "s3://bucket")
    assert done.exit_code == ExitCode.USAGE
    assert "AWS_ENDPOINT_URL" in done.output


@pytest.mark.parametrize(
    ("status", "code", "advice"),
    [
        (404, "NoSuchBucket", "the bucket does not exist"),
        (403, "AccessDenied", "must have list, read, write and delete permissions"),
        (403, "InvalidAccessKeyId", "the credentials are invalid"),
        (400, "ExpiredToken", "the credentials have expired"),
        (507, "XMinioStorageFull", "the object store is full"),
        (501, "NotImplemented", "does not support"),
    ],
)
def test_a_refusal_has_its_cause(server: S3Server, status: int, code: str, advice: str) -> None:
    server.refusal = status, code
    assert advice in failure()


def test_object_lock_gets_its_checksums(server: S3Server) -> None:
    server.needs_checksums = True
    store = cloud.CloudStore("s3://bucket", single_part_bytes=100)
    store.check("c1/write-check")
    assert store.put("large", [bytes(200)])
    assert server.objects["large"] == bytes(200)


def test_a_store_that_ignores_conditions_is_noticed(server: S3Server) -> None:
    server.ignores_conditions = True
    store = open_store("s3://bucket", "--to")
    with capture_logs() as logs:
        store.check("c1/write-check")
    assert "ignores If-None-Match" in logs[0]["event"]
    assert [store.put("a", [each]) for each in (b"1", b"2")] == [True, False]
    assert server.objects["a"] == b"1"


def test_a_store_that_rejects_conditions_is_used_without_them(server: S3Server) -> None:
    server.rejects_conditions = server.needs_checksums = True
    store = cloud.CloudStore("s3://bucket", seconds_max=0.1)
    with capture_logs() as logs:
        assert [store.put("a", [each]) for each in (b"1", b"2")] == [True, False]
        store.check("c1/write-check")
    assert ["rejects If-None-Match" in each["event"] for each in logs] == [True]
    assert server.objects["a"] == b"1"


@pytest.mark.parametrize("kept", [None, b"something else"])
def test_a_store_that_loses_writes_is_refused(server: S3Server, kept: bytes | None) -> None:
    class Lying(dict):
        def __setitem__(self, key: str, _: bytes) -> None:
            with suppress(TypeError):
                super().__setitem__(key, bytes(kept))

    server.objects = Lying()
    assert "subsequent read or listing" in failure()
