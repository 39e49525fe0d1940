"""Tests for how init, renew and rotate modify a host's files when no member is running."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
import time
from pathlib import Path

import pytest
from cryptography import x509

from tests.ports import free_base_port
from tests.unit.setup.hosts import state, verifies, zetcd
from zetcd.commands.zetcdctl.cli import Cli, Flags
from zetcd.commands.zetcdctl.member_profile import member_profile
from zetcd.common.keys import authority
from zetcd.setup import units
from zetcd.setup.credentials import environment_text, renew_certificates, write_credentials
from zetcd.setup.host import FileMode, Host
from zetcd.setup.report import SetupError
from zetcd.setup.rotate import at_stage
from zetcd.setup.secret import DAY_SECONDS, Stage, new_secret

DEPLOY = Path(__file__).parents[3] / "deploy"


def files(directory):
    return {each: each.read_bytes() for each in directory.iterdir() if each.is_file()}


def test_a_replaced_certificate_keeps_its_owner_unless_it_is_a_link(tmp_path):
    file, link, owner = tmp_path / "client.crt", tmp_path / "ca.crt", os.geteuid() or 4711
    file.touch()
    file.chmod(0o640)
    os.chown(file, owner, -1)
    link.symlink_to(file)
    for each in (file, link):
        Host(tmp_path, is_system=False).write(each, each.name, FileMode.EVERYBODY)
    found = [(each.lstat().st_uid, each.lstat().st_mode & 0o777) for each in (file, link)]
    assert found == [(owner, 0o640), (os.geteuid(), 0o600)]
    assert file.read_text() == file.name


@pytest.mark.parametrize("existing", ["client.key", "client.crt"])
def test_a_new_key_keeps_the_owner_and_is_private(tmp_path, existing):
    key, owner = tmp_path / "client.key", os.geteuid() or 4711
    (tmp_path / existing).touch()
    (tmp_path / existing).chmod(0o644)
    os.chown(tmp_path / existing, owner, -1)
    Host(tmp_path, is_system=False).write(key, "new", FileMode.ADMINISTRATOR)
    assert (key.stat().st_uid, key.stat().st_mode & 0o777) == (owner, 0o600)


def test_a_dry_run_names_each_file_and_no_run_prints_a_secret(init, tmp_path):
    planned = init("--dry-run").output
    assert list(tmp_path.rglob("*")) == [tmp_path / "archive"]
    said = init().output
    for path, content in files(tmp_path / "a").items():
        assert f"would write {path}\n" in planned
        assert path.stat().st_mode & 0o077 == 0
        assert (b"AGE-SECRET" in content) == (path.name == "recovery.secret")
        if path.suffix in (".key", ".keys"):
            assert max(content.decode().split(), key=len) not in said
    assert "AGE-SECRET" not in said


def test_a_second_run_keeps_keys_and_an_edited_configuration(init, host):
    host.recovery_file.unlink()
    host.config_file.write_text("max-txn-ops = 256\n" + host.config_file.read_text())
    before = files(host.directory)
    assert init().exit_code == 0
    assert "will not be overwritten" in init("--name", "other").output
    assert files(host.directory) == before


def test_init_resumes_after_an_interruption_at_each_file(init, tmp_path, monkeypatch):
    rename = os.replace

    def rename_and_stop(source, target):
        rename(source, target)
        if Path(target).parent == tmp_path / "a":
            raise KeyboardInterrupt

    monkeypatch.setattr(os, "replace", rename_and_stop)
    runs = next(run for run in range(40) if init().exit_code == 0)
    assert runs >= len(files(tmp_path / "a"))
    secret, config = state(Host.of(tmp_path / "a"))
    assert secret.cluster_id == config.cluster_id()
    assert len(list(tmp_path.glob("archive/setup/*.age"))) == 1


@pytest.mark.parametrize(
    ("arguments", "cause"),
    [
        (("--name", "a,b"), "invalid --name 'a,b': expected"),
        (("--address", "0.0.0.0"), "does not belong to this machine"),
        (("--archive", "ftp://bucket"), "a URL such as"),
        (("--archive", ""), "invalid --archive value ''"),
        (("--to-revision", "3"), "require --restore"),
        (("--restore", __file__), "is not a recovery file"),
    ],
)
def test_bad_input_is_named_and_leaves_nothing(init, tmp_path, arguments, cause):
    result = init(*arguments)
    assert (result.exit_code != 0, cause in result.output) == (True, True), result.output
    assert list(tmp_path.rglob("*")) == [tmp_path / "archive"]


@pytest.mark.parametrize("name", ["config.toml", "disk.keys", "ca.crt", "data/precious"])
def test_files_of_another_installation_stay(init, tmp_path, name):
    file = tmp_path / "a" / name
    file.parent.mkdir(parents=True)
    file.write_text("mine")
    assert "will not be overwritten" in init().output
    assert [each.read_text() for each in tmp_path.rglob("*") if each.is_file()] == ["mine"]


def test_a_taken_port_and_a_used_archive_are_refused(init, host, tmp_path):
    port = free_base_port(4)
    with socket.create_server(("127.0.0.1", port + 1)):
        assert f"listen on port {port + 1}" in init("--dir", tmp_path / "b", "--port", port).output
    assert "another cluster's archive" in init("--dir", tmp_path / "b").output
    host.data_dir.rename(tmp_path / "lost")
    assert "has lost its data" in init().output


def test_a_damaged_secret_is_refused_without_being_quoted(host, tmp_path):
    whole = host.secret_file.read_text()
    for text in ("", whole[:900], whole.replace("PRIVATE", "X"), host.recovery_file.read_text()):
        (tmp_path / "copy").write_text(text)
        said = zetcd("join", tmp_path / "copy", "--dir", tmp_path / "b").output
        assert "is not a join secret" in said
        assert "KEY" not in said


def test_each_certificate_is_strictly_valid_for_its_purpose_alone(host):
    assert verifies(host.directory, "ca.crt", "server.crt", "-verify_ip", "127.0.0.1")
    assert verifies(host.directory, "peer-ca.crt", "peer.crt", "-purpose", "sslclient")
    assert not verifies(host.directory, "ca.crt", "server.crt", "-purpose", "sslclient")
    assert not verifies(host.directory, "peer-ca.crt", "root.crt")
    assert not verifies(host.directory, "ca.crt", "peer.crt")


def test_certificates_are_renewed_when_due_expired_or_from_the_future(host):
    renewed = {"peer.crt", "server.crt", "root.crt"}
    for days, expected in ((29, set()), (31, renewed), (730, renewed), (0, renewed)):
        before, now = files(host.directory), int(time.time()) + days * DAY_SECONDS
        renew_certificates(host, *state(host), now)
        assert {path.name for path, _ in files(host.directory).items() - before.items()} == expected
        assert verifies(host.directory, "peer-ca.crt", "peer.crt", "-attime", str(now))


def test_a_renewal_follows_the_advertised_names(host):
    start = "\nadvertise-client-urls = ["
    text = host.config_file.read_text().replace(start, f'{start}"https://balancer.test:443", ')
    host.config_file.write_text(text)
    assert zetcd("renew", "--dir", host.directory).exit_code == 0
    assert verifies(host.directory, "ca.crt", "server.crt", "-verify_hostname", "balancer.test")


def test_a_rotation_keeps_own_certificates_and_every_disk_key(host):
    (secret, config), now = state(host), time.time()
    own = new_secret(secret.archive, now).newest.clients.certificate
    (host.directory / "server.crt").write_text(own)
    (host.directory / "ca.crt").write_text(secret.newest.clients.certificate + own)
    for stage, number in zip(Stage, "122", strict=True):
        with pytest.raises(SetupError, match=f"zetcd rotate {stage.name.lower()}"):
            at_stage(secret, Stage(stage % 3 + 1), now)
        secret = at_stage(secret, stage, now)
        assert at_stage(secret, stage, now) == secret
        write_credentials(host, secret, config, now)
        peer = x509.load_pem_x509_certificate((host.directory / "peer.crt").read_bytes())
        assert authority.common_name_of(peer.issuer).endswith(f"members {number}")
    assert (host.directory / "server.crt").read_text() == own
    assert (host.directory / "ca.crt").read_text() == secret.newest.clients.certificate + own
    assert (host.directory / "disk.keys").read_text().split() == list(secret.disk_keys)
    assert len(secret.disk_keys) == 2


def test_roots_profile_applies_unless_flags_ask_for_something_else(host):
    def options(**flags):
        profile = member_profile(str(host.directory / "root.env"))
        return Cli(Flags(**flags), set(flags), profile=profile).options()

    assert options().endpoints == state(host)[1].advertise_client_urls
    assert options(endpoints="https://127.0.0.2:1").tls.key_file == f"{host.directory}/root.key"
    assert options(endpoints="tcp://127.0.0.1:1").curve.key_file == ""
    assert options(cacert="other.crt").tls.key_file == ""


def test_the_members_unit_is_that_of_the_manual():
    def settings(text):
        return [line for line in text.splitlines() if line and not line.startswith("#")]

    line = "/opt/zetcd/bin/zetcd {} /etc/zetcd/config.toml".format
    made = units.MEMBER.format(command=line("supervise"), record=line("config record"))
    assert settings(made) == settings((DEPLOY / "zetcd.service").read_text())


def test_text_stays_text_in_units_and_variables():
    assert units.exec_line('a b%n$X"').endswith(r' "a b%%n$$X\""')
    value = "a \"b\" $HOME `id` \\ 'c'\nd"
    script = environment_text({"V": value}) + 'printf %s "$V"'
    assert subprocess.check_output(["sh", "-c", script], text=True) == value


@pytest.mark.slow
def test_make_certificates_is_strict_and_never_replaces_an_authority(tmp_path):
    def make(*names):
        command = [DEPLOY / "make-certificates", *names]
        return subprocess.run(command, cwd=tmp_path, capture_output=True, check=False).returncode

    assert make("node1", "192.0.2.1", "2001:db8::1") == make("--peer", "node1") == 0
    for address in ("192.0.2.1", "2001:db8::1"):
        assert verifies(tmp_path, "ca.crt", f"{address}.crt", "-verify_ip", address)
    assert verifies(tmp_path, "peer-ca.crt", "node1.peer.crt", "-verify_hostname", "node1")
    assert not verifies(tmp_path, "peer-ca.crt", "node1.crt")
    key = tmp_path / "node1.key"
    key.chmod(0o640)
    assert (make("node1"), key.stat().st_mode & 0o777) == (0, 0o640)
    (tmp_path / "ca.key").unlink()
    before = files(tmp_path)
    assert (make("node4"), make("ca")) == (1, 2)
    assert files(tmp_path) == before


@pytest.mark.slow
@pytest.mark.parametrize("module", ["standby.prepare", "readdress"])
def test_commands_for_clusters_without_an_archive_need_no_backup_extra(module):
    script = (
        f"import sys; sys.modules.update(pyrage=None, obstore=None); import zetcd.setup.{module}"
    )
    subprocess.run([sys.executable, "-c", script], check=True)
