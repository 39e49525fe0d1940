"""Locates a member's store, which may be in memory or on disk."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from zetcd.config import Config
from zetcd.runtime.lmdb.memory_directory import default_bases, memory_directories
from zetcd.runtime.lmdb.places import active_dir_of


def as_running(config: Config) -> Config:
    """Return the effective configuration of a running or killed member, as its actors see it."""
    for directory, disk in memory_directories(default_bases()):
        if disk == Path(config.disk_store_dir()):
            return replace(config, memory_dir=str(directory))
    return config


def store_to_open(config: Config) -> Path:
    """Return the directory to open so that LMDB uses the same lock file as the member."""
    return Path(as_running(config).store_dir())


def store_home(config: Config) -> Path:
    """Return the directory that contains the store file and its marker."""
    return active_dir_of(as_running(config))
