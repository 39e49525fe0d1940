"""Fixtures for the Kubernetes tests. README.md in this directory describes the test rig.

If `python -m tests.kubernetes up` has left a rig running, the tests use it. Otherwise, they start their own rig and
remove it afterward.
"""

import os
import signal
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.compatibility.record import PREVIOUS_RELEASE, RELEASES
from tests.compatibility.released import extract
from tests.kubernetes.rig.cluster import NODES, Rig, obstacle
from tests.kubernetes.rig.downloads import locked
from tests.kubernetes.rig.namespace import Namespace
from tests.kubernetes.rig.volumes import provide_volumes
from tests.kubernetes.rig.writer import Writer
from zetcd import __version__

#: Timeout for each test. It allows for the downloads that the first test has to wait for.
_STORY_SECONDS = 3600


def pytest_collection_modifyitems(items):
    for item in items:
        if item.get_closest_marker("kubernetes"):
            item.add_marker(pytest.mark.timeout(_STORY_SECONDS))


@pytest.fixture(scope="session")
def new_rig():
    """Yield `Rig` if this machine supports it, and make SIGTERM trigger cleanup as Ctrl-C does."""
    if reason := obstacle():
        pytest.fail(reason, pytrace=False)
    before = signal.signal(signal.SIGTERM, signal.default_int_handler)
    yield Rig
    signal.signal(signal.SIGTERM, before)


@pytest.fixture(scope="session")
def session_rig(new_rig):
    rig = new_rig()
    if rig.is_kept:
        yield rig
        return
    try:
        rig.start()
        yield rig
    finally:
        rig.remove()


@pytest.fixture
def rig(session_rig, request):
    """Yield the rig. A disruptive test locks it exclusively against tests in other processes."""
    is_harmless = {"nodes", "frozen"}.isdisjoint(request.fixturenames)
    with locked(session_rig.directory / "stories.lock", is_shared=is_harmless):
        provide_volumes(session_rig)
        yield session_rig


@pytest.fixture
def image(rig):
    return os.environ.get("ZETCD_RIG_IMAGE") or rig.load_image()


class Released(NamedTuple):
    charts: Path
    image: str


@pytest.fixture
def sources_of(tmp_path):
    """Return a function that extracts a release's commit, and returns the directory."""

    def make(release):
        extract(tmp_path / release, revision=RELEASES[release])
        return tmp_path / release

    return make


@pytest.fixture
def released(rig, sources_of):
    """Return a function that builds a release's charts and image from its commit."""

    def make(release):
        sources = sources_of(release)
        return Released(sources / "charts", rig.load_image(rig.images.released(release, sources)))

    return make


@pytest.fixture
def previous(released):
    return released(PREVIOUS_RELEASE)


@pytest.fixture(params=[__version__, PREVIOUS_RELEASE])
def restoring_release(request, image, released):
    """Return the version and the image of a release that can restore."""
    return request.param, image if request.param == __version__ else released(request.param).image


@pytest.fixture
def new_namespace(rig, tmp_path, request):
    made = []

    def make():
        made.append(Namespace(rig, tmp_path))
        made[-1].create()
        return made[-1]

    failures = request.session.testsfailed
    yield make
    for each in made:
        if request.session.testsfailed > failures:
            print(each.describe())
        each.delete(waits=False)


@pytest.fixture
def namespace(new_namespace):
    return new_namespace()


class Node(NamedTuple):
    rig: Rig
    name: str

    def halt(self):
        self.rig.machine(self.name).halt()

    def start(self):
        self.rig.restart_node(self.name)


@pytest.fixture
def nodes(rig):
    """Yield the nodes by name, for tests that disrupt the shared rig. The rig is repaired afterward."""
    yield {name: Node(rig, name) for name in NODES}
    registered = {each["metadata"]["name"] for each in rig.list("nodes")}
    for name in NODES:
        if name not in registered or not rig.machine(name).pid():
            rig.restart_node(name)
    rig.kubectl("uncordon", *NODES)
    rig.set_dns_seconds(1)


@pytest.fixture
def frozen(rig):
    """Return a context manager that suspends a program, so that it accepts connections but never responds."""

    @contextmanager
    def freeze(machine, program):
        pid = rig.machine(machine).run("pidof", "-s", program).stdout.strip()
        rig.machine(machine).run("kill", "-STOP", pid)
        try:
            yield
        finally:
            rig.machine(machine).run("kill", "-CONT", pid)

    return freeze


@pytest.fixture
def writer(rig, tmp_path):
    """Return a function that starts a `Writer`."""
    with ExitStack() as stack:

        def start(endpoints, tls=None):
            started = Writer(rig, tmp_path, endpoints, tls)
            stack.callback(started.stop)
            return started

        yield start
