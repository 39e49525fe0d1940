"""Tests what ``zetcd config check`` says about TLS settings and their files."""

from __future__ import annotations

import pytest
from click.testing import CliRunner

from tests.certificates import Authority
from zetcd.commands.main import main
from zetcd.errors import ExitCode

pytestmark = pytest.mark.parametrize("side", ["client", "peer"])


@pytest.fixture
def check(tmp_path, side):
    authority = Authority(tmp_path / "authority")
    own = authority.issue("member", addresses=("127.0.0.1",))
    (tmp_path / "empty").touch()

    def checked(scheme="https", **changed):
        files = {
            "cert_file": own.certificate,
            "key_file": own.key,
            "trusted_ca_file": authority.file,
        }
        files |= {name: tmp_path / file for name, file in changed.items()}
        lines = [f'listen-{side}-urls = ["{scheme}://127.0.0.1:1"]', f"[{side}-transport-security]"]
        lines += [f'{name.replace("_", "-")} = "{path}"' for name, path in files.items()]
        (tmp_path / "a.toml").write_text("\n".join([*lines, "client-cert-auth = true"]))
        return CliRunner().invoke(main, ["config", "check", str(tmp_path / "a.toml")])

    return checked


def test_certificates_that_no_url_checks_are_a_warning(check, side):
    assert check().output.endswith(": no problems found\n")
    done = check("http")
    assert (done.exit_code, done.stdout.rpartition(": ")[2]) == (0, "valid, with 1 warning\n")
    assert f"{side}-transport-security.client-cert-auth" in done.stderr


def test_absent_files_are_warnings(check, side):
    done = check(client_crl_file="absent", key_file="absent")
    assert (done.exit_code, done.stdout.rpartition(": ")[2]) == (0, "valid, with 2 warnings\n")
    for key in ("client-crl-file", "key-file"):
        assert f"{side}-transport-security.{key}" in done.stderr


@pytest.mark.parametrize("others", [{}, {"cert_file": "absent"}])
def test_an_empty_authority_is_refused_where_a_start_would_load_it(check, side, others):
    done = check(trusted_ca_file="empty", **others)
    assert done.exit_code == ExitCode.CONFIG
    assert f"{side}-transport-security.trusted-ca-file" in done.stderr
    # A member may also connect to its peers with TLS.
    assert bool(check("http", trusted_ca_file="empty", **others).exit_code) == (side == "peer")
