"""Tests that the minimum dependency versions in pyproject.toml are sufficient."""

from __future__ import annotations

import re
import tomllib
from pathlib import Path

from packaging.version import Version

from zetcd.gateway.etcd.proto import rpc_pb2

PROJECT = Path(__file__).parents[2] / "pyproject.toml"


def test_the_lowest_protobuf_can_import_the_generated_modules() -> None:
    """The generated modules fail to import with an older protobuf runtime."""
    generated = re.search(r"Protobuf Python Version: ([\d.]+)", Path(rpc_pb2.__file__).read_text())
    assert generated is not None
    dependencies = tomllib.loads(PROJECT.read_text())["project"]["dependencies"]
    (lowest,) = re.findall(r"protobuf>=([\d.]+)", " ".join(dependencies))
    assert Version(lowest) >= Version(generated[1])
