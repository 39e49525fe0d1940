"""Tests for the operator's assumptions about lightkube and its HTTP client.

These tests need no apiserver.
"""

import asyncio
import json
import ssl
from functools import partial

import httpx2
import lightkube
import pytest
from lightkube.config.models import Cluster, User

from tests.certificates import Authority
from zetcd.operator.effects import kube
from zetcd.operator.effects.kube import KubeError


@pytest.fixture
def client(monkeypatch):
    def make(answer, **user):
        config = lightkube.KubeConfig.from_one(
            cluster=Cluster(server="http://apiserver.invalid", insecure=True), user=User(**user)
        )
        monkeypatch.setattr(lightkube.KubeConfig, "from_env", lambda: config)
        mocked = partial(
            kube.ConnectionParams, transport=httpx2.MockTransport(answer), trust_env=False
        )
        monkeypatch.setattr(kube, "ConnectionParams", mocked)
        return kube.Kube()

    return make


def test_a_token_is_read_again_after_its_rotation_and_may_be_missing(client, wait, tmp_path):
    def answer(request):
        is_valid = request.headers["Authorization"] == f"Bearer {token.read_text()}"
        return httpx2.Response(200 if is_valid else 401, json={})

    token = tmp_path / "token"
    calls = client(answer, token_file=str(token))
    with pytest.raises(KubeError):
        wait(calls.get("Pod", "prod", "main-0"))
    for each in ("first", "second"):
        token.write_text(each)
        assert wait(calls.get("Pod", "prod", "main-0")) == {}


def test_credentials_that_cannot_be_used_are_an_error_at_the_start(client, tmp_path):
    with pytest.raises(KubeError):
        client(None, client_cert=str(tmp_path / "missing"), client_key=str(tmp_path / "missing"))


@pytest.mark.parametrize("body", ["", "<html>", "[]", '{"status": 502, "code": "down"}'])
def test_the_error_of_a_proxy_keeps_its_code(client, wait, body):
    with pytest.raises(KubeError) as raised:
        wait(client(lambda _: httpx2.Response(502, text=body)).get("Pod", "prod", "main-0"))
    assert raised.value.code == 502


def test_a_watch_takes_any_text_in_an_annotation(client, wait):
    metadata = {"annotations": {"note": "one\x85two"}}
    event = json.dumps({"type": "ADDED", "object": {"metadata": metadata}}, ensure_ascii=False)
    calls = client(lambda _: httpx2.Response(200, text=f"{event}\n" * 2))

    async def watch():
        return [each async for each in calls.watch("Pod", "prod", "")]

    assert wait(watch()) == [metadata] * 2


@pytest.mark.parametrize("trusted", ["root", "intermediate", "stranger"])
def test_an_authority_without_a_key_usage_is_trusted_as_by_kubectl(
    trusted, monkeypatch, wait, tmp_path
):
    async def answer(reader, writer):
        await reader.readuntil(b"\r\n\r\n")
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\n{}")
        writer.close()
        await writer.wait_closed()

    async def get():
        async with await asyncio.start_server(answer, "127.0.0.1", ssl=context) as server:
            url = f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}"
            cluster = Cluster(server=url, certificate_auth=str(tmp_path / f"{trusted}.pem"))
            config = lightkube.KubeConfig.from_one(cluster=cluster, user=User(token="secret"))
            monkeypatch.setattr(lightkube.KubeConfig, "from_env", lambda: config)
            calls = kube.Kube()
            try:
                return await calls.get("Pod", "prod", "main-0")
            finally:
                await calls.close()

    root = Authority(tmp_path, "root")
    Authority(tmp_path, "stranger")
    issuer = Authority(tmp_path, "intermediate", root) if trusted == "intermediate" else root
    issued = issuer.issue("apiserver", addresses=("127.0.0.1",))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(issued.certificate, issued.key)
    monkeypatch.setenv("no_proxy", "*")
    if trusted == "stranger":
        with pytest.raises(KubeError, match="CERTIFICATE_VERIFY_FAILED"):
            wait(get())
    else:
        assert wait(get()) == {}
