"""Builds Go programs once, and skips the tests that require a program that cannot be built."""

from __future__ import annotations

from pathlib import Path

import pytest

from bench.peers.build import BuildUnavailable, build_program


def program(name: str) -> Path:
    """Return the path of a program from `bench.peers.build`, or skip the test if it cannot be built."""
    try:
        return build_program(name)
    except BuildUnavailable as error:
        pytest.skip(f"{name} cannot be built: {error}")
