"""Finds the store of a member, which is in memory or on the disk."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from zetcd.config import Config
from zetcd.runtime.lmdb.memory_directory import default_bases, memory_directories
from zetcd.runtime.lmdb.places import home_of


def as_running(config: Config) -> Config:
    """Return the configuration that the actors of a running or killed member have."""
    for directory, disk in memory_directories(default_bases()):
        if disk == Path(config.disk_store_dir()):
            return replace(config, memory_dir=str(directory))
    return config


def store_to_open(config: Config) -> Path:
    """Return the directory in which LMDB shares its lock file with the member."""
    return Path(as_running(config).store_dir())


def store_home(config: Config) -> Path:
    """Return the directory with the store's file and its marker."""
    return home_of(as_running(config))
