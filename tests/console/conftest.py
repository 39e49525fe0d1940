"""The browser and cluster shared by all console tests.

Each test must leave the cluster healthy and without any users.
"""

from __future__ import annotations

import pytest

from tests.console.browser import CHROMIUM, PATIENCE_MS, WIDE, chromium, console_cluster
from tests.console.timing import QUICK_POLLS
from zetcd.client import Client


@pytest.fixture(scope="package", autouse=True)
def needs_chromium():
    if CHROMIUM is None:
        pytest.skip("needs Chromium: apt-get install chromium")


@pytest.fixture(scope="package")
def browser():
    with chromium() as started:
        yield started


@pytest.fixture(scope="package")
def cluster(tmp_path_factory):
    with console_cluster(tmp_path_factory.mktemp("console")) as started:
        yield started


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
