"""Tests that an environment variable that requests encryption is never silently ignored."""

import pytest
from click.testing import CliRunner

from zetcd.commands.encryption_variables import ignored_variables
from zetcd.commands.main import main
from zetcd.config import Config
from zetcd.errors import ExitCode


@pytest.mark.parametrize(
    ("environment", "key_file", "warned"),
    [
        ({"ZETCD_ENCRYPTION_KEY_FILE": "keys"}, "", ["ZETCD_ENCRYPTION_KEY_FILE"]),
        ({"ZETCD_ENCRYPTION_KEY_FILE": "keys"}, "keys", []),
        ({"ZETCD_ENCRYPTION_KEYFILE": "secret"}, "keys", ["ZETCD_ENCRYPTION_KEYFILE"]),
        ({"ZETCD_ENCRYPTION_REQUIRED": "false", "ZETCD_EXTENSION": "0"}, "", []),
    ],
)
def test_variables_without_effect_are_named(environment, key_file, warned):
    found = ignored_variables(Config(encryption_key_file=key_file), environment)
    assert [each.key for each in found] == warned
    assert "secret" not in str(found)


def test_config_check_warns_of_an_ignored_key_file(tmp_path):
    (tmp_path / "config.toml").write_text("")
    arguments = ["config", "check", str(tmp_path / "config.toml")]
    result = CliRunner().invoke(main, arguments, env={"ZETCD_ENCRYPTION_KEY_FILE": "keys"})
    assert result.exit_code == ExitCode.OK
    assert "the data on disk is not encrypted" in result.stderr


@pytest.mark.parametrize("command", [["supervise"], ["config", "check"]])
def test_a_requirement_that_would_be_ignored_is_refused(tmp_path, command):
    (tmp_path / "config.toml").write_text(f'data-dir = "{tmp_path}/data"')
    arguments = [*command, str(tmp_path / "config.toml")]
    result = CliRunner().invoke(main, arguments, env={"ZETCD_ENCRYPTION_REQUIRED": "true"})
    assert result.exit_code == ExitCode.CONFIG
    assert "set encryption-required = true" in result.stderr
    assert not (tmp_path / "data").exists()
