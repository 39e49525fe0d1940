"""Runs Debian's Patroni against the image through an import, a stop, a kill and the way back to etcd."""

import pytest

from tests.integration.etcd_api.patroni import LEADS, running_patroni
from tests.kubernetes.rig.waiting import until

pytestmark = [pytest.mark.compose, pytest.mark.timeout(3600)]

#: Patroni's settings for outlasting an absence of its only etcd member.
_PATIENT = {"loop_wait": 2, "retry_timeout": 120, "ttl": 300}


def test_postgresql_stays_primary(compose, engine, tmp_path):
    service = compose("usual.yaml")["command"]
    log = tmp_path / "patroni.log"
    # Patroni runs outside a container, so it cannot resolve the service's name.
    service.definition["command"] = [
        each.replace("//command:", f"//{service.address}:")
        for each in service.definition["command"]
    ]

    def start():
        service.up().wait_until_healthy()
        goal = log.read_text().count(LEADS) + 2
        until(lambda: log.read_text().count(LEADS) >= goal, "Patroni to keep its lock")
        assert service.get("/service/test/leader") == "db1"

    service.definition["image"] = engine.etcd
    service.up().wait_until_healthy()
    network = engine.machine.network.prefix
    with running_patroni([f"{service.address}:2379"], log, _PATIENT, network):
        service.stop()
        service.definition["image"] = engine.zetcd
        assert "stale" in service.import_volume().stderr
        start()
        service.execute("etcdctl", "put", "after-import", "1")
        assert service.stop() == 0
        start()
        service.stop("KILL")
        start()

        service.stop()
        service.definition["volumes"].append({"source": "out", "target": "/out"})
        service.run("etcdutl", "export", "/out/etcd.db", "--data-dir", "/etcd/zetcd")
        service.definition["image"] = engine.etcd
        service.definition["volumes"][0]["source"] = "new"
        service.run("etcdutl", "snapshot", "restore", "/out/etcd.db", "--data-dir", "/etcd")
        start()
        assert service.get("after-import") == "1"
        assert "demot" not in log.read_text().lower()
