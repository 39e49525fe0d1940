"""Fixtures for the tests of the runtime."""

import tempfile
from pathlib import Path

import pytest


@pytest.fixture
def short_path():
    # Unix socket paths are limited in length, and pytest's temporary directories may be too deeply nested.
    with tempfile.TemporaryDirectory(dir="/tmp") as directory:
        yield Path(directory)
