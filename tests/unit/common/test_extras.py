"""Tests the advice for a missing extra in an environment without pip."""

import shlex
import sys

import pytest

from zetcd.common.extras import install_command


@pytest.mark.parametrize(
    ("settings", "command"),
    [("uv = 0.9.0\n", "uv pip install --python {}"), ("", "pip --python {} install")],
)
def test_an_outside_installer_is_pointed_at_this_python(tmp_path, monkeypatch, settings, command):
    (tmp_path / "pyvenv.cfg").write_text(f"home = /usr/bin\n{settings}")
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    monkeypatch.setitem(sys.modules, "pip", None)
    installer = command.format(shlex.quote(sys.executable))
    assert install_command("backup") == f"{installer} 'zetcd[backup]'"
