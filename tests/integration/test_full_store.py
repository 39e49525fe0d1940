"""Floods the store until it is full, and checks that the commands zetcd suggests make it writable again."""

from __future__ import annotations

import itertools
import re
import shlex
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

import pytest

from tests.integration.cluster import PATIENCE_SECONDS, Cluster, client_of
from tests.integration.monitoring import eventually, get, web
from tests.integration.zetcdctl import Control
from tests.wording import mentions
from zetcd.client import Client
from zetcd.errors import ZetcdError

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

SETTINGS = "quota-backend-bytes = 8388608\nauto-disarm-nospace = true\nbcrypt-cost = 4\n"


def add_users(cluster, control):
    with client_of(cluster, PATIENCE_SECONDS) as client:
        client.put(b"/shop/orders/1", b"kept")
        for name in ("root", "shop", "batch"):
            client.user_add(name, "secret")
            client.role_add(name)
            client.user_grant_role(name, name)
    for name in ("shop", "batch"):
        control("role", "grant-permission", name, "--prefix", "readwrite", f"/{name}/")
    control("auth", "enable")


@contextmanager
def flood(node):
    """Keep writing new keys in the background, ignoring errors."""
    stop = threading.Event()

    def write():
        with Client(
            node.endpoint, user="batch", password="secret", timeout=PATIENCE_SECONDS
        ) as client:
            for number in itertools.takewhile(lambda _: not stop.wait(0.01), itertools.count()):
                with suppress(ZetcdError):
                    client.put(b"/batch/%d" % number, bytes(50_000))

    with ThreadPoolExecutor(1) as threads:
        writing = threads.submit(write)
        try:
            yield
        finally:
            stop.set()
        writing.result()


def control_as(cluster, user=""):
    control = Control([web(each) for each in cluster.nodes])
    control.environment["ETCDCTL_COMMAND_TIMEOUT"] = "30s"
    if user:
        control.environment["ETCDCTL_USER"] = f"{user}:secret"
    return control


def printed(text, word):
    """Return the arguments of the command in ``text`` that begins with this word."""
    return shlex.split(re.findall(rf"zetcdctl ({word}\b[^)\n]*)", text)[-1])


def status_with(control, *words, without="\0"):
    return eventually(
        lambda: control.run("status").stdout,
        lambda text: all(each in text for each in words) and without not in text,
    )


def test_writes_come_back_by_what_is_printed_and_only_readers_see_prefixes(tmp_path):
    with Cluster(tmp_path, extra=SETTINGS) as cluster:
        nobody, root, shop = (control_as(cluster, each) for each in ("", "root", "shop"))
        add_users(cluster, nobody)
        with flood(cluster.nodes[0]):
            status = status_with(root, "Live keys take up most", "LARGEST", without="compaction")
            # Retry, because a busy member may fail to respond to one of the queries.
            top = eventually(
                lambda: root(*printed(status, "top")), lambda text: "limit set user batch" in text
            )
            assert mentions(top, "heaviest writer", "user batch")
            root(*printed(top, "limit set"))
        largest = re.search(r"^LARGEST.*\n(\S+)", status, re.MULTILINE)[1]
        assert largest == "/batch/"
        assert largest in root(*printed(root(*printed(status, "du")), "du"))

        assert "/batch/" not in status_with(shop, "NOSPACE", "/shop/")
        assert "LARGEST" not in status_with(nobody, "NOSPACE")
        assert "/batch/" not in get(cluster.nodes[0], "/health/cluster")[1]
        assert "space exceeded" in shop.run("put", "/shop/orders/2", "new").stderr

        root(*(largest if each == "PREFIX" else each for each in printed(status, "del")))
        root(*printed(status_with(root, "Compaction will free up space"), "compaction"))
        eventually(
            lambda: shop.run("put", "/shop/orders/2", "new"), lambda done: not done.returncode
        )
        assert shop("get", "--prefix", "/shop/", "--print-value-only").split() == ["kept", "new"]
