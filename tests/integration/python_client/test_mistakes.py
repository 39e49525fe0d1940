"""Checks that both transports accept strings, reject the same misuse, and report rejections correctly."""

from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from datetime import date, datetime
from decimal import Decimal
from enum import Enum
from uuid import UUID

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, wait_until
from zetcd.client import Client, Election, LeaseSession, Lock, get, put, value, version
from zetcd.errors import Canceled, InvalidArgument, RateLimited
from zetcd.messages.kv import PutRequest
from zetcd.messages.limits import Limit, LimitSetRequest

pytestmark = pytest.mark.integration


def test_text_is_utf_8_and_answers_are_bytes(client):
    with client.watch_prefix("é/") as watch:
        client.put("é/1", "ü")
        assert next(watch.events()).kv.key == "é/1".encode()
    done = (
        client.txn()
        .when(value("é/1") == "ü")
        .then(PutRequest("é/2", bytearray(b"x")), get("é/", range_end="é0"))
        .commit()
    )
    assert [each.value for each in done.responses[1].kvs] == ["ü".encode(), b"x"]
    assert client.range("é/1", "é/2").count == 1
    assert client.delete_prefix("é/").deleted == 2
    with LeaseSession(client) as session:
        election = Election(session, "chair")
        election.campaign("a")
        election.proclaim("b")
        assert election.leader().value == b"b"


def test_the_types_that_earlier_releases_accepted_keep_their_bytes(client):
    names = Enum("Names", {"TEXT": "text", "BYTES": b"bytes", "ONE": 1})
    for given, stored in (
        (UUID(int=1), b"00000000-0000-0000-0000-000000000001"),
        (Decimal("1.50"), b"1.50"),
        (date(2020, 1, 2), b"2020-01-02"),
        (datetime.fromisoformat("2020-01-02 03:04"), b"2020-01-02T03:04:00"),
        (names.TEXT, b"text"),
        (names.BYTES, b"bytes"),
        (memoryview(b"view"), b"view"),
    ):
        client.put(given, given)
        assert client.get(stored).kvs[0].value == stored
        assert client.txn().when(value(given) == given).commit().succeeded
        assert client.range(given, given, limit=names.ONE).count == 0


MISTAKES = {
    "key": lambda client: client.get(5),
    "value": lambda client: client.put("k", None),
    "prefix": lambda client: client.delete_prefix(None),
    "range_end": lambda client: client.delete("k", range_end=0),
    "lease": lambda client: client.put("k", lease=client.lease_grant(60)),
    "prev_kv": lambda client: client.put("k", prev_kv="yes"),
    "limit": lambda client: client.get("k", limit=True),
    "ttl": lambda client: client.lease_grant(1.5),
    "id": lambda client: next(client.keep_alive("7")),
    "timeout": lambda client: client.put("k", timeout="5"),
    "start_revision": lambda client: client.watch("k", start_revision="1"),
    "compare": lambda client: client.txn().when(True).then(put("k")).commit(),
    "operand": lambda client: client.txn().when(version("k") == "1").then(put("k")).commit(),
    "success": lambda client: client.txn().then([put("k")]).commit(),
    "password": lambda client: client.user_add("al", 1234),
    "peer_urls": lambda client: client.member_update(1, "not a list"),
    "function": lambda client: client.update("k", "v"),
    "the function's return value": lambda client: client.update("k", lambda _: None),
    "on_lost": lambda client: client.register("k", on_lost=1),
    "endpoints": lambda _: Client(5),
}


def test_a_wrong_type_names_its_argument_and_writes_nothing(client):
    for field, mistake in MISTAKES.items():
        with pytest.raises(InvalidArgument, match=f"{field} must be") as caught:
            mistake(client)
        assert isinstance(caught.value, TypeError)
        assert caught.value.field == field
    assert client.get_prefix("").count == 0


def test_a_wrong_type_among_many_requests_fails_alone(client):
    wrong, right = client.call_many([PutRequest(b"a", 1), PutRequest(b"b")])
    assert isinstance(wrong, InvalidArgument)
    assert right.header.revision == client.get("b").kvs[0].mod_revision


@pytest.mark.parametrize(
    "condition",
    [
        lambda: value("k") == "v" and version("k") > 0,
        lambda: value("k") == "v" or version("k") > 0,
        lambda: 5 < version("k") < 10,
        lambda: not version("k") > 0,
        lambda: value("k") in ("a", "b"),
        lambda: value("k") and version("k") > 0,
        lambda: version("k") >= 1,
    ],
)
def test_python_cannot_drop_a_condition(condition):
    with pytest.raises(TypeError, match=r"version\(key\) > "):
        condition()


def test_a_closed_client_raises_its_own_error(client):
    client.close()
    for call in (client.get, client.watch):
        with pytest.raises(Canceled):
            call("k")


def test_a_rate_limit_is_reported_as_a_refusal(client, endpoints):
    prefix = endpoints.encode()
    client.call_any(LimitSetRequest(Limit(prefix=prefix, write_rate=1024)))
    # The retry delay is so long that the client gives up after the first rejection.
    options = replace(client.options, retry_pause=1000, retry_pause_max=1000)
    with Client(options=options) as hasty, pytest.raises(RateLimited):
        wait_until(lambda: not hasty.put(prefix, bytes(100_000)), "a refusal")


def test_renewals_use_the_latest_log_in(zetcd_cluster):
    def hold_until_renewed(endpoints):
        with Client(endpoints, timeout=PATIENCE_SECONDS) as client:
            client.authenticate("root", "secret")
            with LeaseSession(client, ttl=9) as session, Lock(session, endpoints) as lock:
                granted = session._clock._expiry
                wait_until(lambda: session._clock._expiry > granted or session.is_lost, "a renewal")
                return lock.is_held

    with zetcd_cluster.client() as client:
        client.user_add("root", "secret")
        client.user_grant_role("root", "root")
        client.auth_enable()
    with ThreadPoolExecutor(2) as pool:
        assert all(
            pool.map(hold_until_renewed, [zetcd_cluster.endpoints, zetcd_cluster.http_endpoints])
        )
