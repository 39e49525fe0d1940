"""Tests for converting proto3 messages to and from JSON."""

from __future__ import annotations

import json

import pytest

from zetcd.gateway.etcd.proto import kv_pb2
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.gateway.transport.http.json_messages import BadJson, read_json, to_json

INT64 = f"an integer between {-(2**63)} and {2**63 - 1}"


def test_out_names_are_those_of_the_file_and_big_numbers_are_text() -> None:
    message = pb.RangeResponse(
        header=pb.ResponseHeader(cluster_id=2**64 - 1, revision=7),
        kvs=[kv_pb2.KeyValue(key=b"\xff\x00", mod_revision=5, lease=-1)],
        count=1,
    )
    assert to_json(message) == {
        "header": {"cluster_id": "18446744073709551615", "revision": "7"},
        "kvs": [{"key": "/wA=", "mod_revision": "5", "lease": "-1"}],
        "count": "1",
    }


def test_out_defaults_are_left_out_but_empty_messages_are_there() -> None:
    put = pb.ResponseOp(response_put=pb.PutResponse())
    message = pb.TxnResponse(succeeded=False, responses=[put])
    assert to_json(message) == {"responses": [{"response_put": {}}]}


def test_out_small_numbers_are_numbers_and_enumerations_have_names() -> None:
    alarm = pb.AlarmMember(memberID=3, alarm=pb.CORRUPT)
    assert to_json(alarm) == {"memberID": "3", "alarm": "CORRUPT"}
    assert to_json(pb.HashResponse(hash=4294967295)) == {"hash": 4294967295}
    unknown = pb.AlarmMember.FromString(b"\x10\x63")
    assert to_json(unknown) == {"alarm": 99}


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("", pb.RangeRequest()),
        ("  \n", pb.RangeRequest()),
        ("{}", pb.RangeRequest()),
        ('{"key":"Zm9v"}', pb.RangeRequest(key=b"foo")),
        ('{"key":"Zm9"}', pb.RangeRequest(key=b"fo")),
        ('{"key":"_-8="}', pb.RangeRequest(key=b"\xff\xef")),
        ('{"key":"/+8"}', pb.RangeRequest(key=b"\xff\xef")),
        ('{"range_end":"AA=="}', pb.RangeRequest(range_end=b"\0")),
        ('{"rangeEnd":"AA=="}', pb.RangeRequest(range_end=b"\0")),
        ('{"limit":3}', pb.RangeRequest(limit=3)),
        ('{"limit":"3"}', pb.RangeRequest(limit=3)),
        ('{"limit":3.0}', pb.RangeRequest(limit=3)),
        ('{"limit":-9223372036854775808}', pb.RangeRequest(limit=-(2**63))),
        ('{"limit":7.587862018395078e+18}', pb.RangeRequest(limit=7587862018395078000)),
        ('{"limit":"7.587862018395078E18"}', pb.RangeRequest(limit=7587862018395078000)),
        ('{"limit":9223372036854775807.00}', pb.RangeRequest(limit=2**63 - 1)),
        ('{"limit":1200e-2}', pb.RangeRequest(limit=12)),
        ('{"limit":"3.0"}', pb.RangeRequest(limit=3)),
        ('{"limit":0e999999999999}', pb.RangeRequest()),
        ('{"limit":-0.0}', pb.RangeRequest()),
        ('{"sort_order":2.0}', pb.RangeRequest(sort_order=pb.RangeRequest.DESCEND)),
        ('{"no_such":1.5e999,"limit":1}', pb.RangeRequest(limit=1)),
        ('{"limit":null}', pb.RangeRequest()),
        ('{"serializable":true}', pb.RangeRequest(serializable=True)),
        ('{"sort_order":"DESCEND"}', pb.RangeRequest(sort_order=pb.RangeRequest.DESCEND)),
        ('{"sort_order":2}', pb.RangeRequest(sort_order=pb.RangeRequest.DESCEND)),
        ('{"sort_order":"NO_SUCH"}', pb.RangeRequest()),
        ('{"no_such":[1,{"a":2}],"limit":1}', pb.RangeRequest(limit=1)),
        ('{"limit":1} and more', pb.RangeRequest(limit=1)),
    ],
)
def test_in(text: str, expected: pb.RangeRequest) -> None:
    assert read_json(text.encode(), pb.RangeRequest) == expected


def test_in_messages_within_messages() -> None:
    text = """{
      "compare": [{"result":"EQUAL","target":"CREATE","key":"YQ==","create_revision":"0"}],
      "success": [{"requestPut":{"key":"YQ==","value":"Yg=="}}, {"request_range":{}}]
    }"""
    txn = read_json(text.encode(), pb.TxnRequest)
    assert txn.compare[0].WhichOneof("target_union") == "create_revision"
    assert txn.success[0].request_put.value == b"b"
    assert txn.success[1].WhichOneof("request") == "request_range"


@pytest.mark.parametrize(
    ("text", "wrong"),
    [
        ("{", "invalid JSON"),
        ("[]", "the message: expected an object, got a list"),
        ("3", "the message: expected an object, got 3"),
        ("null", "the message: expected an object, got null"),
        (" null x", "the message: expected an object, got null"),
        ("true", "the message: expected an object, got true"),
        ("nope", "invalid JSON"),
        ('{"key":"a b"}', "key: expected base64, got 'a b'"),
        ('{"key":"Z"}', "expected base64"),
        ('{"key":"é"}', "expected base64"),
        ('{"key":5}', "key: expected base64, got 5"),
        ('{"limit":1.5}', f"limit: expected {INT64}, got 1.5"),
        ('{"limit":"x"}', f"limit: expected {INT64}, got 'x'"),
        ('{"limit":true}', f"limit: expected {INT64}, got true"),
        ('{"limit":9223372036854775808}', "expected an integer between"),
        ('{"limit":1e999}', f"limit: expected {INT64}, got 1E+999"),
        ('{"limit":' + "9" * 5000 + "}", "invalid JSON"),
        ('{"limit":1e999999999999}', "expected an integer"),
        ('{"limit":1e-999999999999}', "expected an integer"),
        ('{"limit":1e9999999999999999999}', "is out of range"),
        ('{"limit":"1e9999999999999999999"}', "expected an integer"),
        ('{"limit":9.3e18}', "expected an integer"),
        ('{"limit":"05"}', f"limit: expected {INT64}, got '05'"),
        ('{"limit":" 5"}', f"limit: expected {INT64}, got ' 5'"),
        ('{"limit":NaN}', "NaN is not a valid JSON value"),
        ('{"limit":1,"limit":2}', "duplicate key"),
        ('{"range_end":"AA==","rangeEnd":"AA=="}', "cannot be set together with range_end"),
        ('{"serializable":"true"}', "expected true or false"),
        ('{"sort_order":2147483648}', "expected an integer"),
        ("\ufeff{}", "invalid JSON"),
        ("[" * 100_000, "nested too deep"),
        ('{"x":' * 100_000, "nested too deep"),
    ],
)
def test_in_says_what_is_wrong(text: str, wrong: str) -> None:
    with pytest.raises(BadJson, match=r".*") as caught:
        read_json(text.encode(), pb.RangeRequest)
    assert wrong in str(caught.value)


@pytest.mark.parametrize(
    ("text", "wrong"),
    [
        (b'{"name":"\xff"}', "invalid UTF-8"),
        (b'{"name":"\\ud800"}', "name: expected a text"),
        (b'{"name":7}', "name: expected a text, got 7"),
    ],
)
def test_in_texts_are_unicode(text: bytes, wrong: str) -> None:
    with pytest.raises(BadJson, match=wrong):
        read_json(text, pb.AuthenticateRequest)


@pytest.mark.parametrize("text", [rb"Zm9vYg==\n", rb"Zm9v\r\nYg==\r\n", rb"Zm\n9vYg=\n="])
def test_line_breaks_in_base64_are_ignored(text: bytes) -> None:
    plain = read_json(b'{"key":"Zm9vYg=="}', pb.PutRequest)
    assert read_json(b'{"key":"%s"}' % text, pb.PutRequest) == plain


def test_in_wrong_places_are_named() -> None:
    text = b'{"success":[{},{"request_put":{"key":"?"}}]}'
    with pytest.raises(
        BadJson, match=r"^success\[1\]\.request_put\.key: expected base64, got '\?'$"
    ):
        read_json(text, pb.TxnRequest)
    with pytest.raises(BadJson, match=r"^success\[0\]: .*object.*null$"):
        read_json(b'{"success":[null]}', pb.TxnRequest)
    with pytest.raises(BadJson, match=r"^success: expected a list, got 1$"):
        read_json(b'{"success":1}', pb.TxnRequest)
    with pytest.raises(BadJson, match=r"cannot be set together.*request_range"):
        read_json(b'{"success":[{"request_range":{},"request_put":{}}]}', pb.TxnRequest)


def test_in_transactions_nest_so_deep_and_no_deeper() -> None:
    text = '{"success":[{"request_txn":' * 60 + "{}" + "}]}" * 60
    with pytest.raises(BadJson, match="nested too deep"):
        read_json(text.encode(), pb.TxnRequest)


def test_what_is_written_can_be_read() -> None:
    message = pb.WatchResponse(
        watch_id=-1, canceled=True, events=[kv_pb2.Event(kv=kv_pb2.KeyValue(key=bytes(range(256))))]
    )
    text = json.dumps(to_json(message)).encode()
    assert read_json(text, pb.WatchResponse) == message


def test_half_a_surrogate_pair_is_an_unknown_name_of_an_enumeration() -> None:
    assert read_json(rb'{"sort_order": "\ud800"}', pb.RangeRequest) == pb.RangeRequest()
