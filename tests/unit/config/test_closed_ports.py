"""Tests that nothing that zetcd prints, ships or generates for a member opens what the defaults keep closed.

Each source is combined with a demand for client certificates, as a user would add it. tests/charts covers the chart.
"""

from __future__ import annotations

import re
import tomllib
from pathlib import Path

import pytest
import yaml
from click.testing import CliRunner
from msgspec.structs import replace

from tests.open_ports import open_urls, opened_switches
from tests.simulation.operator.run import SPEC
from tests.unit.operator.sample_objects import NAMES
from zetcd.commands.etcd.running import configure
from zetcd.commands.etcd.translation import translate
from zetcd.commands.main import main
from zetcd.commands.standby.etcd_process import read_settings
from zetcd.commands.zetcdctl.printer import MemberAdded
from zetcd.commands.zetcdctl.simple import added_lines
from zetcd.config import config_from_table, parse_config
from zetcd.config.loading import bootstrap_config_from_table
from zetcd.config.toml_text import toml_text
from zetcd.config.warnings import config_warnings
from zetcd.errors import ConfigError
from zetcd.messages.cluster import Member, MemberAddResponse
from zetcd.messages.kv import ResponseHeader
from zetcd.operator.member_config import config_of
from zetcd.operator.spec import Native, SecretName, template_of
from zetcd.setup.host import Host
from zetcd.setup.member_config import MemberAddress, settings_of
from zetcd.setup.standby.layout import Layout, member_settings
from zetcd.standby.local_etcd import LocalEtcd

ROOT = Path(__file__).parents[3]
FILES = {"cert-file": "a.crt", "key-file": "a.key", "trusted-ca-file": "ca.crt"}
URL = "https://127.0.0.1:2379"
GUARDED = {"listen-client-urls": [URL], "client-transport-security": FILES}
FLAGS = [f"--{key}={value}" for key, value in FILES.items()]
FLAGS += [f"--listen-client-urls={URL}", f"--advertise-client-urls={URL}"]
#: These run beside another node, so they need a native port of their own, and say when to remove it.
SHARING_A_MACHINE = {"three-nodes-1.toml", "three-nodes-2.toml"}


@pytest.fixture(autouse=True)
def directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def assert_closed(config):
    assert open_urls(config) == opened_switches(config) == []


@pytest.mark.parametrize("is_replacement", [False, True])
@pytest.mark.parametrize("peer", ["tcp://n2:2380", "tcp://127.0.0.2:2380", "tcp://10.0.0.1:3380"])
@pytest.mark.parametrize("clients", ["https://n1:2379", "http://localhost:2379,https://n1:2379"])
def test_the_settings_of_a_new_member(clients, peer, is_replacement):
    new = Member(2, "", (peer,))
    members = (Member(1, "n1", ("tcp://n1:2380",), tuple(clients.split(","))), new)
    response = MemberAddResponse(ResponseHeader(0, 1), new, members)
    added = MemberAdded("n2", peer, 7, response, is_human_readable=True)
    lines = added_lines(added._replace(is_replacement=is_replacement))
    printed = tomllib.loads("\n".join(each for each in lines if " = " in each))
    assert_closed(config_from_table(GUARDED | printed))


@pytest.mark.parametrize(
    "file",
    [*sorted(ROOT.glob("examples/*.toml")), *ROOT.glob("deploy/*.toml")],
    ids=lambda e: e.name,
)
def test_the_examples_and_the_deployed_file(file):
    table = tomllib.loads(file.read_text().replace("NODE", "node1")) | {"data-dir": "data"}
    if file.name in SHARING_A_MACHINE:
        del table["listen-native-client-urls"]
    assert_closed(config_from_table(table | GUARDED))


def test_the_manual_and_the_units_open_the_native_port_only_with_keys():
    opening = (
        r"^(?:listen-native-client-urls|allow-clear-native-clients|native-processes = [1-9]).*\n"
    )
    pages = [ROOT / "README.md", *ROOT.glob("docs/**/*.md"), *ROOT.glob("deploy/*.service")]
    found = [
        (page.name, "native-client-keys-file" in lines)
        for page in pages
        for lines in re.findall(opening + r"(?:.+\n)*", page.read_text(), re.MULTILINE)
    ]
    assert found == [("own-authority.md", True)]


@pytest.mark.parametrize("file", sorted(ROOT.glob("deploy/compose/*.yaml")), ids=lambda e: e.name)
def test_compose_publishes_ports_only_on_loopback(file):
    for service in yaml.safe_load(file.read_text())["services"].values():
        assert all(each.startswith("127.0.0.1:") for each in service["ports"])
        environment = service["environment"] | {"ETCD_DATA_DIR": "data"}
        config = configure(read_settings([], environment, str), {})
        assert (config.gateway.native_processes, opened_switches(config)) == (0, [])


def test_init_and_join():
    place = MemberAddress("a", "10.0.0.1", 2379)
    assert_closed(config_from_table(settings_of(Host.of(Path.cwd()), place, "10.0.0.1", ())))


def test_etcds_flags_and_a_standby_that_is_made_from_them():
    settings = read_settings([*FLAGS, "--zetcd-set=gateway.streams-max=7"], {}, str)
    assert_closed(configure(settings, {}))
    table = translate(settings).table
    del table["initial-cluster"]
    etcd = LocalEtcd(1, table, bootstrap_config_from_table(table), ports=frozenset({2379}))
    peer = "http://localhost:2380"
    made = member_settings(etcd, Layout((URL,), (URL,), peer, 100), Path("data"), [peer], ())
    assert_closed(bootstrap_config_from_table(made))


@pytest.mark.parametrize("native", [None, Native(SecretName("keys"))])
@pytest.mark.parametrize("is_closed", [False, True])
def test_the_operator(native, is_closed):
    template = replace(template_of(SPEC), native=native)
    assert_closed(parse_config(config_of(NAMES, "main-0", "z1", template, (), is_closed=is_closed)))


@pytest.mark.parametrize("is_whole", [False, True])
def test_a_configuration_that_is_printed_and_read_again(is_whole):
    assert_closed(parse_config(config_from_table(GUARDED).to_toml(is_whole=is_whole)))


@pytest.mark.parametrize("urls", [[], ["https://10.0.0.1"], ["10.0.0.1:2379"]])
def test_the_advice_for_a_wrong_url_keeps_its_tls(urls):
    with pytest.raises(ConfigError) as refusal:
        config_from_table(GUARDED | {"listen-client-urls": urls})
    for problem in refusal.value.problems:
        (advised,) = re.findall(r'"(.*)"', problem.mend)
        assert_closed(config_from_table(GUARDED | {"listen-client-urls": [advised]}))


def test_the_advice_for_an_unreachable_url_keeps_its_tls():
    advertised = {"advertise-client-urls": ["http://localhost:1", "https://n1:2379"]}
    (warning,) = config_warnings(config_from_table(GUARDED | advertised))
    assert '["https://0.0.0.0:2379"]' in warning.mend


def test_config_check_reports_an_open_native_port_and_its_advice_closes_it():
    def check(table):
        Path("config.toml").write_text(toml_text(GUARDED | table))
        return CliRunner().invoke(main, ["config", "check", "config.toml"]).stderr

    for host in ("127.0.0.1", "0.0.0.0"):
        table = {"listen-native-client-urls": [f"tcp://{host}:2382"]}
        assert "native-processes = 0" in check(table)
        assert "listen-native" not in check(table | {"gateway": {"native-processes": 0}})
