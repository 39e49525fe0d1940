"""Tests that a cluster made by init has a backup that restores, under a real systemd.

The suite test-overlapping runs the disasters and the short sequence, and test-setup those marked ``systemd``.
`make suite NAME=setup-sequences` and `make suite NAME=disasters` run seeded sequences.
"""

from __future__ import annotations

from operator import methodcaller

import pytest

from tests.integration.cluster import wait_until
from tests.manual import installation
from tests.manual.installation import CURRENT, PREVIOUS
from tests.manual.procedures import PROFILE, bucket, deployed, installed
from tests.manual.scene import Outcome
from tests.manual.sequences import play, run_disaster
from tests.manual.systemd_machines import why_no_systemd
from tests.wording import mentions

pytestmark = [pytest.mark.integration, pytest.mark.timeout(1200)]


@pytest.fixture(autouse=True, scope="module")
def _systemd():
    if (reason := why_no_systemd()) is not None:
        pytest.skip(reason)


@pytest.fixture(scope="module")
def both_releases():
    with installed() as directory:
        yield directory


@pytest.fixture(scope="module")
def this_release():
    with installed(with_previous=False) as directory:
        yield directory


@pytest.mark.parametrize(("seed", "outcome"), [(2, Outcome.ARCHIVE), (9, Outcome.MEMBER)])
def test_a_disaster_ends_with_the_copy_that_the_plan_named(this_release, seed, outcome):
    assert run_disaster(this_release, seed) is outcome


def test_a_short_sequence_ends_with_a_restore(this_release):
    with deployed(this_release, 1) as site:
        play(site, [methodcaller("init", "disk"), methodcaller("move_archive", "bucket")])


@pytest.mark.systemd
def test_init_refuses_a_python_that_the_services_cannot_read(both_releases):
    with deployed(both_releases, 1) as site:
        machine = site.boot("node1")
        for folder, expected in (("/home/somebody", 3), ("/srv/private", 1)):
            code, said = machine.type(f"""{bucket("one")}
mkdir -m 700 {folder}
ln -s "$(python3.15 -c 'import sys; print(sys.prefix)')" {folder}/python
{folder}/python/bin/python3.15 -m venv --without-pip /opt/python{expected}
PYTHONPATH=/opt/zetcd/current:$(echo /opt/zetcd/lib/*/site-packages) \\
  /opt/python{expected}/bin/python -m zetcd init --archive s3://backups/zetcd""")
            assert code == expected, said
            assert mentions(said, f"{folder}/python", "-m venv --clear /opt/zetcd"), said


@pytest.mark.systemd
def test_init_fails_while_only_root_can_reach_the_archive_and_can_be_run_again(both_releases):
    with deployed(both_releases, 1) as site:
        machine, init = site.boot("node1"), "zetcd init --archive s3://backups/zetcd"
        machine.run(
            "for d in /root /srv; do install -m 600 /etc/ssl/certs/ca-certificates.crt $d/ca.pem; done"
        )
        private = machine.run("echo ~root").strip() + "/ca.pem"
        code, said = machine.type(f"{bucket('one')}AWS_CA_BUNDLE={private} {init}")
        assert (code, f"cannot access {private}" in said) == (3, True), said
        code, said = machine.type(f"{bucket('one')}AWS_CA_BUNDLE=/srv/ca.pem {init}")
        assert (code, "/srv/ca.pem" in said) == (1, True), said
        machine.run("zetcdctl put still serves")
        assert "backup-missing" in site.findings()
        machine.run(bucket("one") + init)
        wait_until(lambda: "backup-missing" not in site.findings(), "the warning ends")


@pytest.mark.systemd
def test_an_upgraded_installation_learns_that_it_cannot_restore_and_is_repaired(both_releases):
    with deployed(both_releases, 1) as site:
        site.trial("disk", PREVIOUS)
        installation.select(site.first, PREVIOUS)
        site.first.run("sed -i 's/--keep 7d/--keep 9d/' /etc/systemd/system/zetcd-archive.service")
        site.init("disk", PREVIOUS)
        site.write()
        site.install(CURRENT)
        wait_until(lambda: "backup-unrestorable" in site.findings(), "the verdict warns", 180)
        site.first.run("zetcd rotate archive; grep 9d /etc/zetcd/archive-retention.env")
        site.lose_everything()


@pytest.mark.systemd
def test_a_new_unit_keeps_the_credentials_and_the_recipient_that_were_added(both_releases):
    with deployed(both_releases, 1) as site:
        site.init("bucket", PREVIOUS)
        site.install(CURRENT)
        site.first.run(f"""
sed -i "s/--keep 7d/& --recipient $(zetcd backup key second)/" /etc/systemd/system/zetcd-archive.service
echo AWS_SECRET_ACCESS_KEY=edited >>/etc/zetcd/archive.env
zetcd rotate archive
systemctl kill -s KILL zetcd-archive
grep edited /etc/zetcd/archive.env
{PROFILE}zetcd backup prove {site.url} --identity second""")


@pytest.mark.systemd
def test_the_member_starts_without_the_archives_disk(both_releases):
    with deployed(both_releases, 1) as site:
        site.init("disk")
        assert "mnt-disk" not in site.first.run("systemctl show -p After zetcd zetcd-archive")
        site.lose_mount("node1")
        site.lose_everything()


@pytest.mark.systemd
def test_join_takes_the_archives_retention_and_root_reaches_the_other_members(both_releases):
    with deployed(both_releases, 1) as site:
        site.init("disk")
        site.first.run("sed -i s/7d/40d/ /etc/zetcd/archive-retention.env; zetcd rotate archive")
        for name in ("node2", "node3"):
            site.join(name)
            site.machines[name].run("grep 40d /etc/zetcd/archive-retention.env")
        site.first.run("zetcd renew; systemctl stop zetcd; zetcdctl --command-timeout 30s put a b")
        assert site.first.type("zetcdctl snapshot save copy.db")[0] != 0


@pytest.mark.systemd
def test_root_follows_no_link_that_the_members_user_made(both_releases):
    with deployed(both_releases, 1) as site:
        site.trial("disk", CURRENT)
        site.first.run(
            "mkdir /srv/roots; setpriv --reuid zetcd ln -s /srv/roots /var/lib/zetcd/data"
        )
        code, said = site.first.type(f"zetcd init --archive {site.new_folder('disk')}")
        assert (code, "symbolic link" in said) == (7, True), said
        assert site.first.run("find /srv/roots -printf %u") == "root"


#: Runs a command as a root who cannot read other users' files, as on an NFS export with ``root_squash``.
SQUASHED = "setpriv --bounding-set=-dac_override,-dac_read_search"


@pytest.mark.systemd
def test_an_archive_that_root_cannot_read_is_refused_or_reported():
    with installed(with_previous=False) as directory, deployed(directory, 1) as site:
        machine = site.boot("node1")
        machine.run("install -d -m 777 -o nobody /mnt/disk/nfs")
        code, said = machine.type(f"{SQUASHED} zetcd init --archive /mnt/disk/nfs")
        assert (code, "no_root_squash" in said) == (3, True), said
        machine.run("rmdir /mnt/disk/nfs; test ! -e /etc/zetcd")
        site.init("disk")
        # Release 0.6.0 accepted such an export, and left the folder like this.
        machine.run(f"chown -R nobody {site.url}/setup; systemctl restart zetcd-archive")
        wait_until(lambda: "backup-unrestorable" in site.findings(), "the verdict warns", 180)
        assert "no_root_squash" in machine.type(f"{SQUASHED} zetcd backup list {site.url}")[1]
        site.write()
        site.wait_for_archive()
        machine.run("zetcd rotate archive")
        wait_until(lambda: "backup-unrestorable" not in site.findings(), "it is repaired", 180)
        site.lose_everything()
