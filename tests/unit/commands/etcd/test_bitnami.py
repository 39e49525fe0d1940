"""Tests how the image interprets the variables of Bitnami's image."""

import pytest
from structlog.testing import capture_logs

from zetcd.commands.etcd.bitnami import (
    add_defaults,
    check_cluster_variables,
    read_variables,
    without_password,
)
from zetcd.commands.etcd.command_line import read_command_line, variable_of
from zetcd.commands.etcd.flags import FLAGS
from zetcd.commands.etcd.settings import LauncherError, Settings
from zetcd.config import config_from_table

OPEN = {"ALLOW_NONE_AUTHENTICATION": "yes"}


def test_the_variables_of_etcd_are_left_alone():
    given = {variable_of(name): "/missing" for name in FLAGS}
    assert read_variables(given) == (given, "", False)


def test_a_password_outranks_the_waiver_and_leaves_the_environment():
    assert read_variables(OPEN | {"ETCD_ROOT_PASSWORD": "a b"}) == (OPEN, "a b", True)
    assert read_variables(OPEN | {"ETCD_ROOT_PASSWORD": ""}) == (OPEN, "", True)


def test_files_provide_values(tmp_path):
    (tmp_path / "secret").write_text("word\n")
    given = {f"ETCD_{name}_FILE": f"{tmp_path}/secret" for name in ("ROOT_PASSWORD", "NAME")}
    assert read_variables(given) == ({"ETCD_NAME": "word"}, "word", True)
    assert read_variables(without_password(given)) == (OPEN | {"ETCD_NAME": "word"}, "", True)


def test_a_missing_or_empty_password_file_is_not_waived(tmp_path):
    given = OPEN | {"ETCD_ROOT_PASSWORD_FILE": f"{tmp_path}/secret"}
    with pytest.raises(FileNotFoundError):
        read_variables(given)
    (tmp_path / "secret").write_text("\n")
    with pytest.raises(LauncherError, match="ETCD_ROOT_PASSWORD_FILE"):
        read_variables(given)


@pytest.mark.parametrize(
    "given",
    [
        {"ALLOW_NONE_AUTHENTICATION": "no"},
        {"ETCD_ROOT_PASSWORD": ""},
        {"ETCD_ROOT_PASSWORD_FILE": ""},
        {"ETCD_ROOT_PASSWORD": "word\r"},
        {"ETCD_ON_K8S": "yes"} | OPEN,
        {"ETCD_DISASTER_RECOVERY": "TRUE"} | OPEN,
        {"ETCD_START_FROM_SNAPSHOT": "1"} | OPEN,
        {"ETCD_CFG_CLIENT_CERT_AUTH": "true"} | OPEN,
    ],
)
def test_the_error_names_the_variable(given):
    with pytest.raises(LauncherError, match=next(iter(given))):
        read_variables(given)


def test_a_mounted_configuration_file_is_used(tmp_path):
    (file := tmp_path / "etcd.yaml").touch()
    assert read_variables(OPEN, file).environment["ETCD_CONFIG_FILE"] == str(file)
    assert read_variables({}, file).environment == {}


def test_flags_outrank_the_defaults():
    settings, _ = read_command_line(["--advertise-client-urls=http://etcd:2379"])
    add_defaults(settings)
    assert settings.value("advertise-client-urls") == ("http://etcd:2379",)
    assert settings.value("listen-client-urls") == ("http://0.0.0.0:2379",)


@pytest.mark.parametrize(
    "given",
    [{"ETCD_INITIAL_CLUSTER": "a=http://a:2380"}, {"ETCD_INITIAL_CLUSTER_STATE": "existing"}],
)
def test_a_variable_that_the_file_overrides_stops_only_a_first_start(tmp_path, given):
    settings, config = Settings(file="etcd.yaml"), config_from_table({"data-dir": str(tmp_path)})
    check_cluster_variables(settings, config, {"ETCD_INITIAL_CLUSTER": config.initial_cluster})
    with pytest.raises(LauncherError, match=next(iter(given))):
        check_cluster_variables(settings, config, given)
    (tmp_path / "wal").mkdir()
    (tmp_path / "wal/00000001-0000000000000001.wal").touch()
    with capture_logs() as logged:
        check_cluster_variables(settings, config, given)
    assert next(iter(given)) in logged[0]["event"]
