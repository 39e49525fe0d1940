"""Finds the key files of a configuration that were not saved as UTF-8."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Final

from zetcd.common.saved_text import NotUtf8, decode_text
from zetcd.config import Config
from zetcd.config.rules import format_value, key_of
from zetcd.errors import Problem

_SETTINGS: Final = ("encryption_key_file", "native_key_file", "native_client_keys_file")


def encoding_problems(config: Config) -> Iterator[Problem]:
    """Yield a problem for each such file. Unreadable files pass, because they may belong to another machine or user."""
    for setting in _SETTINGS:
        file = Path(getattr(config, setting))
        try:
            if file.is_file():
                decode_text(file.read_bytes(), file)
        except NotUtf8 as error:
            why = str(error.strerror)
            yield Problem(key_of(setting), format_value(str(file)), why, "save the file as UTF-8")
        except OSError:
            continue
