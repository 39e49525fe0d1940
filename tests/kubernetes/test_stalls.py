"""Stalls the block device behind a member's volume for a minute while a client is writing."""

import json
import time

import pytest

from tests.integration.devices import require_devices
from tests.kubernetes.release import LIMITED, Release
from tests.kubernetes.rig.devices import device_volume

pytestmark = pytest.mark.kubernetes

STALL_SECONDS = 60


def test_the_leaders_volume_stalls_for_a_minute(namespace, image, writer, tmp_path):
    require_devices()
    with device_volume(namespace, "data-main-0", tmp_path / "device") as device:
        # Another pod may be scheduled first on the node that has this volume.
        values = {"resources": LIMITED, "spread": {"hosts": "Preferred"}}
        main = Release(namespace, image).install(**values)
        members = json.loads(main.zetcdctl("status", "--write-out=json"))["members"]
        main.zetcdctl("move-leader", members[0]["id"], pod=main.leader())
        # This client only connects to the member whose volume will stall.
        client, pods = writer(main.endpoints[:1], main.tls()), main.uids()
        client.await_writes()

        device.stall()
        began = time.time()
        while time.time() < began + STALL_SECONDS:
            client.await_writes(20)
        assert main.metric("main-0", "etcd_server_is_leader") == 0
        assert main.is_ready("main-0")
        device.heal()

        main.zetcdctl("status", "--wait=5m")
        print(f"stalled volume: longest pause {client.longest_pause(began):.1f} s")
        assert (main.uids(), main.restarts()) == (pods, 0)
        client.check(main.endpoints)
