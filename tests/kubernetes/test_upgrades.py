"""Upgrades from earlier chart versions under write load, with a memory limit and no spare resource quota."""

import statistics
import time

import pytest

from tests.compatibility.record import releases_since
from tests.kubernetes.release import LIMITED, Release
from tests.kubernetes.rig.waiting import SECONDS
from tests.kubernetes.steps import limit_memory, shared_claim, survive
from zetcd import __version__

pytestmark = pytest.mark.kubernetes


@pytest.mark.parametrize("release", releases_since("0.3.0"))
def test_chart_and_members_go_up_and_back(namespace, image, released, release, writer):
    shared_claim(namespace)
    limit_memory(namespace, release)
    values = {"backup": {"to": "/backups", "claim": "backups"}, "resources": LIMITED}
    charts, earlier_image = released(release)
    earlier = Release(namespace, earlier_image, chart=charts / "zetcd").install(**values)
    main = Release(namespace, image)
    client = writer(main.endpoints, main.tls())
    client.await_writes()
    authority = namespace.get("secret", "main-server")["data"]["ca.crt"]

    def upgrade(event):
        survive(main, client, event, lambda: main.install(**values))
        assert main.versions() == {__version__}
        assert [main.metric(pod, "zetcd_store_in_memory") for pod in main.pods] == [1, 1, 1]
        assert main.restarts() == 0

    upgrade("upgrade")
    main.zetcdctl("downgrade", "enable", release.rpartition(".")[0])
    survive(main, client, "roll-back", lambda: earlier.install(**values))
    assert main.versions() == {release}
    upgrade("second upgrade")

    assert namespace.get("secret", "main-server")["data"]["ca.crt"] == authority
    client.check()
    prove = ("zetcd", "backup", "prove", "/backups", "--wait=120s")
    namespace.kubectl("exec", "main-0", "-c", "backup", "--", *prove)


def seconds_to_replace(release, pod):
    began = time.monotonic()
    release.namespace.kubectl("delete", "pod", pod)
    for state in ("create", "condition=Ready"):
        release.namespace.kubectl("wait", f"pod/{pod}", f"--for={state}", f"--timeout={SECONDS}s")
    return round(time.monotonic() - began, 1)


def test_lost_pods_come_back_beside_those_of_0_3_0(namespace, image, released):
    """Alternate between the two releases so that both see the same load. Timings are printed, not asserted."""
    charts, earlier_image = released("0.3.0")
    shared_claim(namespace)
    releases = {
        "0.3.0": Release(namespace, earlier_image, "earlier", chart=charts / "zetcd"),
        __version__: Release(namespace, image),
    }
    for each in releases.values():
        each.install(backup={"to": f"/backups/{each.name}", "claim": "backups"}, resources=LIMITED)
        each.zetcdctl("put", "key", "value")
    rounds = [
        {name: seconds_to_replace(each, each.pods[number % 3]) for name, each in releases.items()}
        for number in range(5)
    ]
    for name, each in releases.items():
        times = [seconds[name] for seconds in rounds]
        print(f"{name}: a lost pod is ready after {statistics.median(times)} s, of {times}")
        assert each.zetcdctl("get", "key", "--print-value-only") == "value\n"
