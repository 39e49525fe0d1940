"""Upgrades from the previous chart under write load, with a memory limit and no spare resource quota."""

import pytest

from tests.compatibility.record import PREVIOUS_RELEASE
from tests.kubernetes.release import LIMITED, Release
from tests.kubernetes.steps import limit_memory, shared_claim, survive
from zetcd import __version__

pytestmark = pytest.mark.kubernetes


def test_chart_and_members_go_up_and_back(namespace, image, released, writer):
    shared_claim(namespace)
    limit_memory(namespace)
    values = {"backup": {"to": "/backup", "claim": "backups"}, "resources": LIMITED}
    charts, earlier_image = released(PREVIOUS_RELEASE)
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
    survive(main, client, "roll-back", lambda: earlier.install(**values))
    assert main.versions() == {PREVIOUS_RELEASE}
    upgrade("second upgrade")

    assert namespace.get("secret", "main-server")["data"]["ca.crt"] == authority
    client.check()
    prove = ("zetcd", "backup", "prove", "/backup", "--wait=120s")
    namespace.kubectl("exec", "main-0", "-c", "backup", "--", *prove)
