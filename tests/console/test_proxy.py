"""Tests that ``zetcdctl console`` leaves a member that does not serve, and only such a member."""

from __future__ import annotations

import contextlib
import json
import signal
import socket
import time
import urllib.request
from urllib.error import HTTPError

import pytest
from playwright.sync_api import expect

from tests.console.browser import sign_in, token_of
from tests.integration.cluster import PATIENCE_SECONDS, Cluster, wait_until
from tests.integration.zetcdctl import Control
from tests.rig.proxy import Proxies
from zetcd.client import Client
from zetcd.core.auth.tokens import read_token

pytestmark = pytest.mark.timeout(600)

#: Long enough for an active user on a busy machine, and short enough to wait for.
TOKEN_SECONDS = 10
SETTINGS = f"""
bcrypt-cost = 4
heartbeat-interval = 250
election-timeout = 2500
auth-token-ttl = {TOKEN_SECONDS}
"""


@pytest.fixture(scope="module")
def network():
    proxies = Proxies()
    with proxies.resources:
        yield proxies


@pytest.fixture(scope="module")
def members(tmp_path_factory, network):
    with Cluster(tmp_path_factory.mktemp("proxy"), extra=SETTINGS, equip=network.equip) as started:
        network.prepare(started)
        yield started


@pytest.fixture(autouse=True)
def _heal(members, network):
    yield
    network.mend()
    for node in members.running:
        node.thaw()
    members.start_missing()
    members.wait_serving()


@contextlib.contextmanager
def proxy_at(nodes, *flags):
    """Yield the running command and its URL."""
    control = Control([each.client_url for each in nodes])
    with control.started(*flags, "console", "--port=0") as console:
        yield console, console.lines(2)[0].split()[-1].removesuffix("/console/")


def post(url, path, body, token=""):
    headers = {"Grpc-Metadata-Token": token} if token else {}
    request = urllib.request.Request(f"{url}/v3/{path}", json.dumps(body).encode(), headers)
    try:
        response = urllib.request.urlopen(request, timeout=PATIENCE_SECONDS)
    except HTTPError as error:
        response = error
    with response:
        return response.status, json.load(response)


def member_behind(url):
    return int(post(url, "maintenance/status", {})[1]["header"]["member_id"])


@pytest.mark.usefixtures("quick_polls")
@pytest.mark.parametrize("fault", ["frozen", "cut off"])
def test_a_watch_and_the_pages_move_to_a_member_that_serves(page, members, network, fault):
    first, second = members.followers()
    prefix = f"{fault[:3]}/"
    with proxy_at([first, second]) as (console, url), Client(second.endpoint, timeout=60) as client:
        page.goto(f"{url}/console/#/watch?prefix={prefix}")
        expect(page.get_by_text("Watching from revision")).to_be_visible()
        client.put(f"{prefix}before".encode(), b"1")
        lines = page.locator("summary .mono")
        expect(lines).to_have_count(1)
        if fault == "frozen":
            first.freeze()
        else:
            network.isolate(first.name)
        client.put(f"{prefix}during".encode(), b"1")
        assert console.lines(1)[0].startswith(f"Moved to {second.client_url}")
        client.put(f"{prefix}later".encode(), b"1")
        expect(lines).to_have_text([prefix + each for each in ("later", "during", "before")])
        page.goto(f"{url}/console/#/keys?in={prefix}")
        expect(page.locator(".names a")).to_have_text(["before", "during", "later"])
        expect(page.get_by_text("not confirmed by a leader")).to_have_count(0)


@pytest.mark.usefixtures("quick_polls")
def test_the_overview_moves_away_from_a_frozen_supervisor(page, members):
    first, second = members.followers()
    with proxy_at([first, second]) as (console, url):
        page.goto(f"{url}/console/")
        own = page.locator("td", has_text="this member")
        expect(own).to_contain_text(first.name)
        first.process.send_signal(signal.SIGSTOP)
        assert console.lines(1)[0].startswith(f"Moved to {second.client_url}")
        expect(own).to_contain_text(second.name)


def test_it_leaves_a_frozen_member_without_a_quorum_too(members, network):
    first, second = members.followers()
    with proxy_at([first, second]) as (_, url):
        network.isolate(second.name)
        first.freeze()
        assert member_behind(url) == second.member_id()


def test_it_passes_over_members_without_a_console(page, tmp_path):
    """Lone members stand in for those of one cluster, which the proxy cannot tell apart."""
    with contextlib.ExitStack() as stack:
        off, first, second = (
            stack.enter_context(Cluster(tmp_path / name, size=1, extra=extra)).nodes[0]
            for name, extra in (("off", 'console = "off"'), ("first", ""), ("second", ""))
        )
        with proxy_at([off, first, second]) as (console, url):
            assert member_behind(url) == first.member_id()
            first.kill()
            page.goto(f"{url}/console/#/keys")
            expect(page.get_by_text("The store is empty.")).to_be_visible()
            assert console.lines(1)[0].startswith(f"Moved to {second.client_url}")


def test_a_waiting_read_is_repeated_and_a_write_is_not(members):
    first, second = members.followers()
    with proxy_at([first, second]) as (_, url), Client(second.endpoint, timeout=60) as client:
        first.freeze()
        address, _, path = url.removeprefix("http://").partition("/")
        with socket.create_connection(address.split(":"), PATIENCE_SECONDS) as write:
            body = b'{"key":"b25jZQ=="}'
            write.sendall(
                b"POST /%b/v3/kv/put HTTP/1.1\r\nhost: a\r\ncontent-length: %d\r\n\r\n%b"
                % (path.encode(), len(body), body)
            )
            assert member_behind(url) == second.member_id()
            first.kill()
            with write.makefile("rb") as response:
                assert response.readline().split()[1] == b"502"
        assert not client.get(b"once").kvs


def test_it_stays_without_a_quorum_and_during_an_election(page, members, network):
    first, second = members.followers()
    leader = members.leader()
    with proxy_at([first, second], "--dial-timeout=5s") as (_, url):
        assert post(url, "kv/put", {"key": "a2VwdA=="})[0] == 200
        leader.freeze()
        network.isolate(second.name)
        for node in (first, second):
            wait_until(lambda node=node: (node.leadership() or (0, 1))[1] == 0, "no leader")
        page.goto(f"{url}/console/#/keys?key=kept")
        expect(page.get_by_text("not confirmed by a leader")).to_be_visible()
        expect(page.locator("h2")).to_have_text("kept")
        network.mend()
        wait_until(lambda: post(url, "kv/range", {"key": "a2VwdA=="})[0] == 200, "a leader")
        assert member_behind(url) == first.member_id()


@pytest.mark.usefixtures("quick_polls")
def test_an_active_user_stays_signed_in_at_a_member_that_never_saw_the_token(page, members):
    first, second = members.followers()
    with Client(members.endpoints, timeout=60) as client:
        client.put(b"private", b"1")
        client.user_add("root", "pw")
        client.user_grant_role("root", "root")
        client.auth_enable()
    try:
        with proxy_at([first, second]) as (_, url):
            page.goto(f"{url}/console/#/keys?key=private")
            sign_in(page, "root", "pw")
            expect(page.locator(".value")).to_have_text("1")
            key = {"key": "cHJpdmF0ZQ=="}
            # This one is issued later and is not used, so it shows when the first would have expired.
            unused = post(url, "auth/authenticate", {"name": "root", "password": "pw"})[1]["token"]
            expires = read_token(unused).issued_at + TOKEN_SECONDS + 2
            wait_until(lambda: time.time() > expires, "the token is older than its lifetime")
            first.kill()
            assert post(url, "kv/range", key, token_of(page))[0] == 200
            page.reload()
            expect(page.locator(".value")).to_have_text("1")
            expect(page.locator(".user")).to_have_text("root")
            assert post(url, "kv/range", key, unused)[0] == 401
    finally:
        with Client(second.endpoint, timeout=60, user="root", password="pw") as client:
            client.auth_disable()
