"""Checks for incorrect responses under Gunicorn with --preload while members are killed and paused."""

import itertools
import pickle
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.integration.cluster import wait_until
from tests.integration.python_client.programs import gunicorn
from tests.robustness.changes import Timeline
from tests.robustness.checkers.durability import origins_of
from tests.robustness.checkers.linearizability import check_linearizability
from tests.robustness.checkers.monotonic_revisions import check_monotonic
from tests.robustness.history import Operation, Outcome
from zetcd.client import get, put, value
from zetcd.client.txn import Conditions
from zetcd.errors import RetryClass, from_wire

pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]
USERS = 32
PATHS = ("/NATIVE", "/WEB")


class Load:
    """Simulates users that each make one request at a time over one of the two transports."""

    def __init__(self, post):
        self._post = post
        self.operations = []
        self.is_over = threading.Event()
        #: The start time of the latest successful request, by worker and transport.
        self._served = {}

    def run(self, user):
        rng, path = random.Random(user), PATHS[user % 2]
        for turn in itertools.count():
            if self.is_over.wait(rng.random() / 10):
                return
            key, new = f"r/{rng.randrange(8)}", f"{user}-{turn}"
            swap = Conditions((value(key) < new,)).then(put(key, new)).otherwise(get(key))
            request = rng.choice([get(key), put(key, new, prev_kv=True), swap.request()])
            self._perform(path, Operation(user, request, time.monotonic()))

    def _perform(self, path, operation):
        self.operations.append(operation)
        worker, result = pickle.loads(self._post(path, pickle.dumps(operation.request)))
        operation.returned = time.monotonic()
        if isinstance(result, tuple):
            operation.error = from_wire(*result)
            is_unknown = operation.error.retry is RetryClass.AMBIGUOUS
            operation.outcome = Outcome.UNKNOWN if is_unknown else Outcome.REFUSED
        else:
            operation.response, operation.outcome = result, Outcome.OK
            self._served[worker, path] = operation.invoked

    def wait_served(self):
        now = time.monotonic()
        wait_until(
            lambda: sum(each > now for each in self._served.copy().values()) == 4 * len(PATHS),
            "every worker is served over both transports",
        )


def all_changes(client):
    changes, end = {}, client.put("r/end").header.revision
    with client.watch_prefix("r/", start_revision=1) as watch:
        for event in itertools.takewhile(lambda each: each.kv.mod_revision < end, watch.events()):
            changes[event.kv.mod_revision] = (event,)
    return changes


@pytest.mark.parametrize("zetcd_cluster", [3], indirect=True)
def test_no_answer_is_wrong_while_members_are_killed_and_paused(zetcd_cluster):
    cluster, leader = zetcd_cluster, zetcd_cluster.leader()
    # The clients connect to the leader first, and then fail over to the member that will be paused next.
    members = sorted(cluster.members, key=lambda each: each != leader)
    native = ",".join(each.endpoint for each in members)
    web = ",".join(each.http_endpoint for each in members)
    application = Path(__file__).with_name("web_application.py")
    with gunicorn(application, NATIVE=native, WEB=web) as post, ThreadPoolExecutor(USERS) as pool:
        load = Load(post)
        users = pool.map(load.run, range(USERS))
        try:
            load.wait_served()
            for fault, member in (
                (cluster.kill, leader),
                (cluster.restart, leader),
                (cluster.pause, members[1]),
                (cluster.resume, members[1]),
            ):
                fault(member)
                load.wait_served()
        finally:
            load.is_over.set()
            list(users)
    with cluster.client() as client:
        timeline = Timeline(load.operations, all_changes(client))
    assert not list(check_linearizability(timeline))
    assert not origins_of(timeline).violations
    assert not list(check_monotonic(load.operations))
