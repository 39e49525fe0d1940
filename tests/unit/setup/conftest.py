"""Fixtures that set up a host with ``zetcd init``."""

from __future__ import annotations

import pytest

from tests.ports import free_base_port
from tests.unit.setup.hosts import zetcd
from zetcd.setup.host import Host


@pytest.fixture
def init(tmp_path):
    (tmp_path / "archive").mkdir()
    place = ("--dir", tmp_path / "a", "--port", free_base_port(4))
    defaults = {"--archive": tmp_path / "archive", "--address": "127.0.0.1"}

    def run(*more):
        kept = [f"{name}={value}" for name, value in defaults.items() if name not in more]
        return zetcd("init", *kept, *place, *more)

    return run


@pytest.fixture
def host(init, tmp_path):
    assert init().exit_code == 0
    return Host.of(tmp_path / "a")
