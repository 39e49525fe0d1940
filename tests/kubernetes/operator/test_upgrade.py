"""Upgrades the CRDs, operator and members from the previous release under load, and rolls them back."""

import json
from functools import partial

import pytest

from tests.compatibility.record import PREVIOUS_RELEASE
from tests.kubernetes.operator.managed import WAITS, install_definitions
from tests.kubernetes.operator.steps import BACKUP, archive_claim, restored
from tests.kubernetes.release import LIMITED, Release
from tests.kubernetes.rig.programs import PROJECT
from tests.kubernetes.rig.waiting import SECONDS
from tests.kubernetes.steps import limit_memory
from zetcd import __version__

pytestmark = pytest.mark.kubernetes


@pytest.fixture
def earlier_definitions(rig, definitions, previous):  # noqa: ARG001
    install_definitions(rig, previous.charts)
    yield
    install_definitions(rig)


def install_operator(main, charts, image):
    """Install the given operator version, and wait until it has rewritten the status."""
    repository, _, tag = image.rpartition(":")
    values = {"ownNamespaceOnly": True, "replicas": 1, "waits": WAITS}
    values["image"] = {"repository": repository, "tag": tag}
    chart = ("operator", charts / "zetcd-operator", "--values=-", "--wait", f"--timeout={SECONDS}s")
    main.namespace.helm("upgrade", "--install", *chart, stdin=json.dumps(values))
    for pod in main.namespace.list("pods", "app.kubernetes.io/name=zetcd-operator"):
        if "deletionTimestamp" in pod["metadata"]:
            name = f"pod/{pod['metadata']['name']}"
            main.kubectl("wait", "--for=delete", name, f"--timeout={SECONDS}s")
    if main.namespace.get("zetcd", "main"):
        forget = '--patch={"status":{"observedGeneration":0}}'
        main.kubectl("patch", "zetcd", "main", "--subresource=status", "--type=merge", forget)
        main.await_status(lambda status: status["state"] == "Ready", "its first report")


def versions_of(main):
    """Return the versions that the running members report."""
    members = json.loads(main.zetcdctl("status", "--write-out=json"))["members"]
    return {each["version"] for each in members}


@pytest.mark.usefixtures("earlier_definitions")
def test_operator_and_members_go_up_back_and_up_again(main, namespace, image, previous, writer):
    def change_operator(charts, operator):
        pods, volumes = main.uids(), main.status["volumes"]
        install_operator(main, charts, operator)
        assert (main.uids(), main.status["volumes"]) == (pods, volumes)

    def change_members(version, members):
        main.survive(client, f"to {version}", lambda: main.edit(version=version, image=members))
        assert versions_of(main) == {version}

    def upgrade_and_roll_back():
        change_members(__version__, image)
        change_members(PREVIOUS_RELEASE, previous.image)

    namespace.apply(archive_claim())
    install_operator(main, previous.charts, previous.image)
    main.create(
        version=PREVIOUS_RELEASE, image=previous.image, backup=BACKUP, pod={"resources": LIMITED}
    )
    main.await_ready()
    client = writer([*main.endpoints, main.service], main.tls())
    client.await_writes()

    # The previous operator has to recognize an unknown version as the later one.
    upgrade_and_roll_back()

    install_definitions(namespace.rig)
    change_operator(PROJECT / "charts", image)
    upgrade_and_roll_back()
    change_operator(previous.charts, previous.image)
    old = main.uids()
    main.survive(
        client,
        "volume deleted",
        lambda: main.delete_volumes("main-1"),
        lambda p: main.uids(p) != old,
    )

    change_operator(PROJECT / "charts", image)
    change_members(__version__, image)
    client.check(main.endpoints)

    main.mark("last")
    restored(main, lambda: main.edit(restore={"id": "across-versions"}))
    assert client.missing(main.endpoints) == []


def test_members_of_the_previous_release_go_up_within_their_quota(
    main, namespace, image, released, writer, new_operator
):
    limit_memory(namespace)
    namespace.apply(archive_claim())
    new_operator(namespace).start()
    earlier = released(PREVIOUS_RELEASE).image
    main.create(version=PREVIOUS_RELEASE, image=earlier, backup=BACKUP, pod={"resources": LIMITED})
    main.await_ready()
    client = writer([*main.endpoints, main.service], main.tls())
    client.await_writes()
    main.survive(client, "upgrade", partial(main.edit, version=__version__, image=image))
    assert versions_of(main) == {__version__}
    # The chart and the operator use the same pod names.
    pods = Release(namespace, image)
    assert [pods.metric(each, "zetcd_store_in_memory") for each in main.pods()] == [1, 1, 1]
    client.check(main.endpoints)
