"""Runs our Compose files, and the usual services of etcd's image and Bitnami's, on the built image."""

import pytest

from tests.kubernetes.rig.programs import PROJECT

pytestmark = [pytest.mark.compose, pytest.mark.timeout(3600)]

_ROOT = "--user=root:open sesame"
_HEALTH_SCRIPT = {"test": ["CMD", "/opt/bitnami/scripts/etcd/healthcheck.sh"]}


@pytest.mark.parametrize("name", ["command", "path", "flags", "entrypoint", "variables"])
def test_the_data_outlasts_the_container(compose, name):
    service = compose("usual.yaml")[name].up().wait_until_healthy()
    service.execute("etcdctl", "put", "a", "1")
    service.execute("zetcdctl", "status")
    assert service.stop() == 0
    assert service.up().wait_until_healthy().get("a") == "1"


@pytest.mark.parametrize("file", ["one-member.yaml", "three-members.yaml"])
def test_our_files_keep_the_store_in_memory(compose, file):
    services = [each.up() for each in compose(PROJECT / "deploy/compose" / file).values()]
    services[0].wait_until_healthy().execute("etcdctl", "put", "a", "1")
    services[-1].stop("KILL")
    services[-1].up()
    for each in services:
        assert each.wait_until_healthy().get("a") == "1"
        assert each.execute("find", "/dev/shm", "-name", "data.mdb").stdout


def test_the_password_is_required_after_every_start(compose):
    service = compose("usual.yaml")["password"].up().wait_until_healthy()
    service.execute("etcdctl", _ROOT, "put", "a", "1")
    service.execute("etcdctl", _ROOT, "auth", "disable")
    assert service.stop() == 0
    assert service.up().wait_until_healthy().get("a", _ROOT) == "1"
    assert "user name is empty" in service.execute("etcdctl", "get", "a", check=False).stderr
    assert "sesame" not in service.log()


def test_three_members_set_the_password_and_can_be_stopped_before(compose):
    services = list(compose(PROJECT / "deploy/compose/three-members.yaml").values())
    for each in services:
        each.definition["environment"]["ETCD_ROOT_PASSWORD"] = "open sesame"
        each.definition["healthcheck"] = _HEALTH_SCRIPT
    services[0].up().wait_for("cannot confirm yet that authentication is enabled")
    assert services[0].stop() == 0
    for each in [each.up() for each in services]:
        each.wait_until_healthy()
        assert "user name is empty" in each.execute("etcdctl", "get", "a", check=False).stderr


def test_what_cannot_work_is_refused_with_its_remedy(compose):
    services = compose("usual.yaml")
    services["command"].definition["command"] = ["etcd"]
    assert "--data-dir to /etcd," in services["command"].refusal()
    services["variables"].definition["environment"]["ETCD_ON_K8S"] = "yes"
    assert "member add" in services["variables"].refusal()
    services["password"].definition["environment"] = {}
    assert "ETCD_ROOT_PASSWORD" in services["password"].refusal()


def test_a_member_does_not_add_itself(compose):
    first, second, _ = compose(PROJECT / "deploy/compose/three-members.yaml").values()
    first.definition["environment"]["ETCD_INITIAL_CLUSTER"] = "etcd1=http://etcd1:2380"
    first.up().wait_until_healthy()
    second.definition["environment"] |= {
        "ALLOW_NONE_AUTHENTICATION": "yes",
        "ETCD_INITIAL_CLUSTER": "etcd1=http://etcd1:2380,etcd2=http://etcd2:2380",
        "ETCD_INITIAL_CLUSTER_STATE": "existing",
    }
    assert second.up().exit_code() == 1
    assert "member add" in second.log()


def test_etcd_refuses_the_volume_after_a_change_back(compose, engine):
    service = compose("usual.yaml")["command"].up().wait_until_healthy()
    service.execute("etcdctl", "put", "a", "1")
    service.stop("KILL")
    service.definition["image"] = engine.etcd
    assert service.up().exit_code()
    assert "zetcd.wal" in service.log()
    service.definition["image"] = engine.zetcd
    assert service.up().wait_until_healthy().get("a") == "1"


def test_a_volume_of_bitnami_is_imported_with_its_password(compose, engine):
    service = compose("usual.yaml")["password"]
    ours = service.definition
    service.run("true")
    service.definition = ours | {
        "image": engine.etcd,
        "command": ["etcd", "--data-dir=/bitnami/etcd/data"],
        "environment": {},
        "healthcheck": {"test": ["CMD", "etcdctl", "endpoint", "health"]},
    }
    service.up().wait_until_healthy()
    for command in (["put", "a", "1"], ["user", "add", "root:open sesame"], ["auth", "enable"]):
        service.execute("etcdctl", *command)
    service.stop()
    service.definition = ours
    assert "stale" in service.import_volume().stderr
    assert service.up().wait_until_healthy().get("a", _ROOT) == "1"
