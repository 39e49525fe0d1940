"""Tells the administrator how to continue after the only voter has lost a part of its log."""

from __future__ import annotations

import shlex
from pathlib import Path

from zetcd.common.keys.encryption import KEY_FILE_VARIABLE
from zetcd.config import Config


def lost_log_advice(config: Config) -> str:
    """Return advice that ends with a command, which keeps every entry that the member's files still hold."""
    data_dir, wal_dir = Path(config.data_dir).absolute(), Path(config.wal_dir).absolute()
    command = ["zetcdutl", "force-new-cluster", "--data-dir", str(data_dir), "--min-index", "1"]
    if config.encryption_key_file:
        command = ["env", f"{KEY_FILE_VARIABLE}={config.encryption_key_file}", *command]
    if wal_dir != data_dir / "wal":
        command += ["--wal-dir", str(wal_dir)]
    return (
        "The files are damaged, or were copied while the member was running. Use `zetcd recover` to look for newer "
        f"data. To continue with these files and accept the loss of any later writes, run `{shlex.join(command)}`"
    )
