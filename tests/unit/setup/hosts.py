"""Runs the setup commands inside the test's process, and reads the files that they write."""

from __future__ import annotations

import subprocess

from click.testing import CliRunner

from zetcd.commands.main import main
from zetcd.config import load_config
from zetcd.setup.secret import read_secret


def zetcd(*arguments):
    return CliRunner().invoke(main, list(map(str, arguments)), catch_exceptions=False)


def verifies(directory, ca, certificate, *options):
    command = ["openssl", "verify", "-x509_strict", "-CAfile", ca, *options, certificate]
    return subprocess.run(command, cwd=directory, capture_output=True, check=False).returncode == 0


def state(host):
    return read_secret(host.secret_file), load_config(host.config_file)
