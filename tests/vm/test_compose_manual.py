"""Types the commands of compose.md into Docker Compose. `test_stock_host.py` types those of its introduction."""

import json

import pytest

from tests.vm.members import Service, compose_commands

pytestmark = [pytest.mark.vm, pytest.mark.timeout(3600)]

FILE = """\
services:
  etcd:
    image: ${ZETCD_IMAGE}
    entrypoint: etcd
    command: --data-dir /etcd --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://etcd:2379
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["data:/etcd"]
volumes:
  data:
"""


def test_an_etcd_volume_is_imported_exported_and_restored(machine):
    machine.write("compose.yaml", FILE)
    service = Service(machine, "compose.yaml")
    service.start("etcd")
    service.assert_has_all_writes()
    service.write()
    _import(machine, service)
    service.write()

    machine.run(*compose_commands("Troubleshooting"))
    service.stop()
    machine.run(
        "docker compose run --rm --entrypoint sh etcd -c 'zetcd check --data-dir /etcd/zetcd'"
    )

    export, restore_for_etcd = compose_commands("Go back to etcd")
    machine.run(export)
    _restore(machine, service, "etcd", restore_for_etcd)
    service.write()

    machine.run("etcdctl snapshot save snapshot.db")
    _restore(machine, service, "current", *compose_commands("Restore a snapshot"))


def _import(machine, service):
    service.stop()
    service.start("current")
    assert machine.run("docker wait $(docker ps --all --quiet)") == "1"
    refusal = json.loads(machine.run("docker logs --tail 1 $(docker ps --all --quiet) 2>&1"))[
        "error"
    ]
    command = refusal.partition("run: ")[2].partition("   ")[0]
    machine.run(f"docker compose run --rm --entrypoint env etcd {command}")
    service.start("current")
    service.assert_has_all_writes()
    (delete_stale_files,) = compose_commands("Import an etcd volume")
    machine.run(delete_stale_files)


def _restore(machine, service, release, command):
    """Restore into a new volume as Bitnami's user, who cannot read root's private files."""
    machine.run("docker compose down --volumes")
    machine.write("compose.yaml", FILE.replace("entrypoint:", 'user: "1001"\n    entrypoint:'))
    service.use(release)
    machine.run("docker compose run --rm --user 0 --entrypoint chown etcd 1001 /etcd")
    machine.run(command)
    service.start(release)
    service.assert_has_all_writes()
