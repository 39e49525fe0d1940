"""The browser and cluster shared by all console tests.

The cluster has been restored, so its revisions have 13 digits.
Each test must leave the cluster healthy and without any users.
"""

from __future__ import annotations

import pytest

from tests.console.browser import (
    CHROMIUM,
    PATIENCE_MS,
    WIDE,
    chromium,
    console_cluster,
    restore,
    save_snapshot,
)
from tests.console.timing import QUICK_POLLS
from tests.integration.cluster import Cluster
from zetcd.client import Client
from zetcd.messages.auth import PermissionType

FIRST_REVISION = 3_200_000_000_000


@pytest.fixture(scope="package", autouse=True)
def needs_chromium():
    if CHROMIUM is None:
        pytest.skip("needs Chromium: apt-get install chromium")


@pytest.fixture(scope="package")
def browser():
    with chromium() as started:
        yield started


@pytest.fixture(scope="package")
def empty_snapshot(tmp_path_factory):
    directory = tmp_path_factory.mktemp("empty")
    with Cluster(directory, size=1) as lone:
        save_snapshot(lone.nodes[0], directory / "empty.db")
    return directory / "empty.db"


@pytest.fixture(scope="package")
def cluster(tmp_path_factory, empty_snapshot):
    members = console_cluster(tmp_path_factory.mktemp("console"))
    restore(members, empty_snapshot, f"--bump-revision={FIRST_REVISION}", "--mark-compacted")
    with members:
        yield members


@pytest.fixture
def node(cluster):
    """The member whose console allows editing."""
    return cluster.nodes[0]


@pytest.fixture
def client(node):
    with Client(node.endpoint, timeout=60) as connected:
        yield connected


@pytest.fixture
def page(browser):
    """A browser tab that fails the test on any script error, security policy violation or alert."""
    complaints = []
    with browser.new_context(viewport=WIDE) as context:
        context.set_default_timeout(PATIENCE_MS)
        tab = context.new_page()
        tab.on("pageerror", lambda error: complaints.append(error.stack))
        tab.on("dialog", lambda dialog: (complaints.append(dialog.message), dialog.dismiss()))
        tab.on("console", lambda line: "Policy" in line.text and complaints.append(line.text))
        yield tab
    assert complaints == []


@pytest.fixture
def quick_polls(page):
    page.context.add_init_script(QUICK_POLLS)


@pytest.fixture
def users(cluster, client):
    """Add root and una, who may use only the prefix ``only/``. Authentication is still disabled."""
    client.user_add("root", "pw")
    client.user_grant_role("root", "root")
    client.role_add("only")
    client.role_grant_permission("only", PermissionType.READWRITE, b"only/", b"only0")
    client.user_add("una", "pw")
    client.user_grant_role("una", "only")
    yield
    if client.auth_status().is_enabled:
        with Client(cluster.endpoints, timeout=60, user="root", password="pw") as connected:
            connected.auth_disable()
    for user in ("root", "una"):
        client.user_delete(user)
    client.role_delete("only")


@pytest.fixture
def root(cluster, client, users):  # noqa: ARG001 - a fixture cannot use `usefixtures`
    """Enable authentication."""
    client.auth_enable()
    with Client(cluster.endpoints, timeout=60, user="root", password="pw") as connected:
        yield connected
