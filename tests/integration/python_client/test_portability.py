"""Runs the client without the system calls that macOS or Windows lack."""

import os
import select
import socket

import pytest

from tests.waiting import PATIENCE_SECONDS
from zetcd.client import Client

pytestmark = pytest.mark.integration


def test_a_host_name_and_a_large_value_need_no_call_of_linux(endpoints, monkeypatch):
    value = bytes(1_000_000)
    with monkeypatch.context() as patch:
        for module, name in ((os, "eventfd"), (select, "poll"), (socket, "MSG_DONTWAIT")):
            patch.delattr(module, name)
        with Client(
            endpoints.replace("127.0.0.1", "localhost"), timeout=PATIENCE_SECONDS
        ) as client:
            client.put("k", value)
            assert client.get("k").kvs[0].value == value
