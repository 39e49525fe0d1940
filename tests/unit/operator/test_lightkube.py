"""Tests for the operator's assumptions about lightkube and its HTTP client.

These tests make no network requests.
"""

import json
from functools import partial

import httpx2
import lightkube
import pytest
from lightkube.config.models import Cluster, User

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
