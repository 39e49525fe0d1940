"""Tests that the Python message types match protocol/schema.json and the text of docs/reference/protocol.md."""

from __future__ import annotations

import json
import re
from typing import Final, get_args

import pytest

from protocol.tables import FILE, SCHEMA
from tools.protocol.schema import CLASSES, fields
from zetcd.api.calls import RetryPolicy, kinds_with
from zetcd.errors import BY_NUMBER, RetryClass
from zetcd.gateway.native import gateway
from zetcd.messages import client
from zetcd.messages.client import (
    WATCH_CREDIT_INITIAL,
    FrameType,
    UnaryRequest,
    UnaryResponse,
    WatchRequest,
)

DOCUMENT: Final = FILE.read_text()
#: Internal messages that are defined alongside the client messages but never leave the node.
INTERNAL: Final = {
    "AuthState",
    "Budget",
    "Caller",
    "ClusterVersion",
    "ClusterVersionRequest",
    "Fence",
    "ExtendedLimitSetRequest",
    "BudgetLimitSetRequest",
    "Role",
    "StoredUsage",
    "User",
    "PublishRequest",
    "RevisionBumpRequest",
    "LeaseExpireRequest",
    "LeaseCheckpoint",
    "LeaseCheckpointRequest",
    *("Flow", "GatewayTraffic", "MemberTraffic", "TopResult", "TopQuery", "TrafficQuery", "Usage"),
    *("StorePressure", "WriteSpan"),
}


def names(union: object) -> list[str]:
    return [each.__name__ for each in get_args(union)]


def test_python_has_the_messages_of_the_schema_and_no_others() -> None:
    assert set(CLASSES) - INTERNAL == {*SCHEMA["messages"], *SCHEMA["enums"], "FrameType"}


@pytest.mark.parametrize("name", SCHEMA["messages"])
def test_a_message_has_the_tag_fields_types_and_defaults_of_the_schema(name: str) -> None:
    defined = SCHEMA["messages"][name]
    expected = [
        {key: field[key] for key in ("name", "type", "default") if key in field}
        for field in defined["fields"]
    ]
    assert CLASSES[name].__struct_config__.tag == defined["tag"]
    assert json.dumps(fields(CLASSES[name]), indent=1) == json.dumps(expected, indent=1)
    assert all(field["about"] for field in defined["fields"]), "a field without a meaning"


@pytest.mark.parametrize("name", SCHEMA["enums"])
def test_an_enumeration_has_the_values_of_the_schema(name: str) -> None:
    assert {each.name: each.value for each in CLASSES[name]} == SCHEMA["enums"][name]["values"]


def test_the_frames_are_those_of_the_schema() -> None:
    frames = {each["name"]: each for each in SCHEMA["frames"]}
    assert {name: each["type"] for name, each in frames.items()} == dict(FrameType.__members__)
    assert frames["REQ"]["client_sends"] == names(UnaryRequest)
    assert frames["RES"]["server_sends"] == names(UnaryResponse)
    assert frames["WATCH"]["client_sends"] == names(WatchRequest)


def test_requests_are_answered_and_repeated_as_the_schema_says() -> None:
    requests = SCHEMA["requests"]
    assert [each["request"] for each in requests] == names(UnaryRequest)
    assert [each["response"] for each in requests] == names(UnaryResponse)
    repeated = {each["request"]: each["repeat"] for each in requests if each["repeat"] != "never"}
    assert repeated.pop("TxnRequest") == "if it has ranges only"
    # The replicator calls are available only over gRPC, so the schema does not include them.
    native = [each for each in kinds_with(RetryPolicy.ALWAYS) if each in get_args(UnaryRequest)]
    assert repeated == {each.__name__: "always" for each in native}


def test_the_constants_are_those_of_the_schema() -> None:
    assert SCHEMA["protocol"] == {
        "magic": client.MAGIC,
        "major": client.MAJOR,
        "minors": list(gateway.MINORS),
        "features": list(gateway.FEATURES),
        "header_bytes": client.HEADER_BYTES,
        "watch_credit": dict(zip(("messages", "bytes"), WATCH_CREDIT_INITIAL, strict=True)),
        "retry_classes": {each.name.lower(): each.value for each in RetryClass},
    }


def test_every_watch_request_is_listed() -> None:
    for request in get_args(WatchRequest):
        name = request.__name__
        assert f"| [{name}](protocol-bodies.md#{name.lower()}) | WATCH |" in DOCUMENT


def test_the_errors_are_those_of_the_schema() -> None:
    for each in SCHEMA["errors"]:
        error = BY_NUMBER[each["number"]]
        assert (error.__name__, error.retry, error.text) == (
            each["name"],
            each["retry"],
            each["text"],
        )
        assert error.code == each["code"] == SCHEMA["codes"][error.code.name]
    numbers = {each["number"] for each in SCHEMA["errors"]}
    # Errors that a client or administrator may see, but that are never sent in an ERR frame.
    local = {107, 108, 111, 112, 113, 116, 117, 118, 119, 120, 130, 131, 150, 151, 152, 160, 161}
    assert set(BY_NUMBER) - numbers <= local | {121, 122, 123, 138, 139, 162, 163, 181}


def test_every_retry_class_is_there() -> None:
    for each in RetryClass:
        assert f"| {int(each)} | {each.name.lower()} |" in DOCUMENT


def test_the_constants_are_those_of_the_code() -> None:
    messages, size = WATCH_CREDIT_INITIAL
    assert f"credit of {messages} responses and {size} bytes" in DOCUMENT
    for feature in gateway.FEATURES:
        assert f"`{feature}`" in DOCUMENT
    assert gateway.MINORS == (0,)


def test_the_worked_example_is_right() -> None:
    frame = client.pack_frame(FrameType.REQ, 7, bytes.fromhex("9702c40161c4013100c2c2c2"))
    shown = re.search(r"^5a 01 03.*?(?=```)", DOCUMENT, re.MULTILINE | re.DOTALL)
    assert shown is not None
    digits = "".join(line[:54] for line in shown.group(0).splitlines())
    assert bytes.fromhex("".join(re.findall(r"\b[0-9a-f]{2}\b", digits))) == frame
