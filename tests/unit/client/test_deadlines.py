"""Tests that a call which runs out of time says so in etcd's words, and keeps its cause."""

import pickle

import pytest

from tests.ports import free_port
from tests.unit.client.dialogue import Dialogue
from zetcd.client import Client, get, put
from zetcd.errors import NoLeader, NotConnected, PermissionDenied, Timeout, UnknownOutcome

WORDS = "context deadline exceeded"


def sent(request):
    dialogue = Dialogue(("tcp://a:1",))
    call = dialogue.call(request, timeout=1)
    dialogue.connect()
    return dialogue, call


@pytest.mark.parametrize("request_", [get("k"), put("k")], ids=["read", "write"])
def test_a_call_that_is_refused_until_its_deadline_names_both(request_):
    dialogue, call = sent(request_)
    while not call.is_done:
        dialogue.refuse(call.request_id, NoLeader())
        while not (call.is_done or call.is_sent):
            dialogue.wait(0.01)
    for error in (call.error, pickle.loads(pickle.dumps(call.error))):
        assert (type(error), error.text) == (NoLeader, NoLeader.text)
        assert str(error) == f"{WORDS}: {NoLeader.text}"


@pytest.mark.parametrize(("request_", "is_write"), [(get("k"), False), (put("k"), True)])
def test_a_call_without_an_answer_says_the_words_once(request_, is_write):
    dialogue, call = sent(request_)
    dialogue.wait(1)
    assert (str(call.error).count(WORDS), isinstance(call.error, UnknownOutcome)) == (1, is_write)


@pytest.mark.parametrize(
    ("error", "seconds", "is_late"),
    [(Timeout(), 0.99, True), (Timeout(), 0, False), (PermissionDenied(), 0.99, False)],
)
def test_only_a_refusal_for_lack_of_time_names_the_deadline(error, seconds, is_late):
    dialogue, call = sent(put("k"))
    dialogue.wait(seconds)
    dialogue.refuse(call.request_id, error)
    assert (WORDS in str(call.error), call.error.text) == (is_late, error.text)


def test_calls_and_watches_that_reach_no_member_name_the_deadline():
    with Client(f"http://127.0.0.1:{free_port()}", timeout=0.2) as client:
        with pytest.raises(NotConnected, match=f"^{WORDS}: {NotConnected.text}"):
            client.get("k")
        with pytest.raises(NotConnected, match=f"^{WORDS}: {NotConnected.text}"):
            client.watch("k")
