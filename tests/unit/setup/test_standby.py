"""Tests for ``zetcd standby prepare``.

They cover reading etcd's settings, choosing the member's addresses and describing the changes to make to etcd's
configuration file.
"""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from zetcd.commands.etcd.command_line import UsageError
from zetcd.commands.standby.etcd_process import read_settings
from zetcd.config import Config, TransportSecurity
from zetcd.config.loading import bootstrap_config_from_table
from zetcd.setup import units
from zetcd.setup.host import Host
from zetcd.setup.report import SetupError
from zetcd.setup.standby import files, layout
from zetcd.setup.standby.next_steps import edit_command
from zetcd.setup.standby.prepare import _with_default_tls
from zetcd.standby import variables
from zetcd.standby.local_etcd import LocalEtcd, with_files
from zetcd.standby.source import SourceOptions

PUBLIC, HIDDEN = "https://0.0.0.0:2379", "https://127.0.0.1:12379"


def etcd(*urls, port=2379):
    table = {"listen-client-urls": list(urls), "advertise-client-urls": ["https://a:2379"]}
    return LocalEtcd(1, table, bootstrap_config_from_table(table), ports=frozenset({port}))


def test_settings_of_another_version_are_listed_without_their_values():
    flags = (
        "--enable-v2 --proxy secret -max-txn-ops 9 --experimental-watch-progress-notify-interval=5s"
    )
    settings = read_settings(flags.split(), {"ETCD_NAME": "a", "ETCD_ROOT_PASSWORD": "secret"}, str)
    assert settings.given == {"max-txn-ops": 9, "watch-progress-notify-interval": 5.0, "name": "a"}
    named = [each.split()[0] for each in settings.warnings]
    assert named == ["--enable-v2", "--proxy", "$ETCD_ROOT_PASSWORD"]
    assert "secret" not in str(settings.warnings)
    with pytest.raises(UsageError):
        read_settings(["--max-txn-ops=many"], {}, str)


def test_a_configuration_file_excludes_flags_and_variables(tmp_path):
    text = "v2-deprecation: not-yet\nclient-transport-security:\n  allowed-cn: [shop]\nmax-txn-ops: 7\n"
    (tmp_path / "etcd.yml").write_text(text)
    settings = read_settings(["--name=a"], {"ETCD_CONFIG_FILE": str(tmp_path / "etcd.yml")}, str)
    assert settings.given == {"client-cert-allowed-cn": ("shop",), "max-txn-ops": 7}
    assert len(settings.warnings) == 1


def test_the_keys_of_tokens_are_among_the_files():
    table = {"auth-token": "jwt,pub-key=a,sign-method=RS256,priv-key=b"}
    moved = with_files(table, lambda paths: {name: f"/{at}" for name, at in paths.items()})
    assert moved == {"auth-token": "jwt,pub-key=/a,sign-method=RS256,priv-key=/b"}


@pytest.mark.parametrize(
    ("found", "codes"),
    [
        (etcd(PUBLIC), []),
        (etcd(PUBLIC, "http://127.0.0.1:2379"), ["schemes"]),
        (etcd(PUBLIC, "unixs://a.sock"), ["unix"]),
        (etcd(HIDDEN, port=12379), ["advertised"]),
    ],
)
def test_listeners_that_no_standby_can_stand_in_front_of(found, codes):
    assert [code for code, _ in layout.obstacles(found)] == codes


def test_the_member_takes_the_port_only_after_etcd_has_left_it():
    before = layout.layout_of(etcd(PUBLIC), 0)
    # etcd's configuration file has been edited, but etcd has not been restarted yet.
    assert before.pass_to(etcd(HIDDEN)) == ""
    for url in ("https://0.0.0.0:12379", "http://127.0.0.1:12379"):
        with pytest.raises(SetupError):
            before.pass_to(etcd(url, port=12379))
    beside = layout.with_client_urls({"max-txn-ops": 9}, before, "")
    assert beside["advertise-client-urls"] == ["https://a:2479"]
    in_front = layout.with_client_urls(beside, before, before.pass_to(etcd(HIDDEN, port=12379)))
    assert (in_front["listen-client-urls"], in_front["max-txn-ops"]) == ([PUBLIC], 9)
    assert layout.with_client_urls(in_front, before, "") == beside


def test_comments_survive_taking_the_port_and_giving_it_back(tmp_path):
    host, urls = Host.of(tmp_path), layout.layout_of(etcd(PUBLIC), 0)
    first = {"max-txn-ops": 9, "client-transport-security": {"auto-tls": True}}
    files.write_settings(host, layout.with_client_urls(first, urls, ""))
    text = host.config_file.read_text().replace("= 9", "= 9  # mine") + "# last\n"
    host.config_file.write_text(text)
    for pass_to in ("127.0.0.1:12379", ""):
        settings = files.read_settings(host)
        files.write_settings(host, wanted := layout.with_client_urls(settings, urls, pass_to))
        assert files.read_settings(host) == wanted
        assert host.config_file.read_text().count("#") == text.count("#")


@pytest.mark.parametrize(
    "line",
    [
        'ETCD_LISTEN_CLIENT_URLS="{}"',
        "listen-client-urls: '{}'",
        "ExecStart=etcd --listen-client-urls {} --advertise-client-urls https://[::1]:2379 \\",
    ],
)
def test_the_printed_edit_changes_only_that_setting(tmp_path, line):
    file, text = tmp_path / "a b", f"#listen-client-urls: http://localhost:2379\n{line}\n"
    file.write_text(text.format("https://[::1]:2379,https://10.0.0.1:2379"))
    subprocess.run(["sh", "-c", edit_command([file], HIDDEN)], check=True)
    assert file.read_text() == text.format(HIDDEN)
    file.write_text(text.format("https://127.0.0.1:2379,https://${ADDRESS}:2379"))
    assert edit_command([file], HIDDEN) == ""


def test_a_password_survives_the_file_of_variables(tmp_path):
    password = "a \"b\" $HOME `id` \\ 'c':\nZETCD_STANDBY_USER=d"
    options = SourceOptions(("http://a:2379",), user="root", password=password)
    assert [files.write_credentials(Host.of(tmp_path), options) for _ in range(2)] == [True, False]
    assert variables.read(tmp_path) == {
        "from": "http://a:2379",
        "user": "root",
        "password": password,
    }


def test_a_configuration_made_by_hand_is_refused(tmp_path):
    (tmp_path / "config.toml").touch()
    with pytest.raises(SetupError):
        files.saved_layout(Host.of(tmp_path))


def test_the_replicators_unit_is_that_of_the_manual():
    command = "/opt/zetcd/bin/zetcd standby run /etc/zetcd/config.toml"
    made = units.REPLICATOR.format(command=command, variables="/etc/zetcd/standby.env")
    assert (Path(__file__).parents[3] / "deploy/zetcd-standby.service").read_text().endswith(made)


@pytest.mark.parametrize(("scheme", "ca_file"), [("http", ""), ("https", "ca.pem")])
def test_the_replicator_gets_the_ca_of_etcd_only_if_etcd_serves_tls(scheme, ca_file):
    etcd = Config(
        listen_client_urls=(f"{scheme}://127.0.0.1:2379",),
        client_transport_security=TransportSecurity(trusted_ca_file="ca.pem"),
    )
    assert _with_default_tls(SourceOptions(()), etcd).tls.ca_file == ca_file
