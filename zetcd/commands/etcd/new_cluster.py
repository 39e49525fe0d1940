"""Implements ``--force-new-cluster``, which takes effect only on the first start after the flag is added.

etcd applies the flag on every start. If the flag is left in a unit file, a restart removes any members that have since
been added, along with any data that only they have. To prevent this, zetcd creates a marker file once the flag has been
applied, and deletes the file the next time it starts without the flag.
"""

from __future__ import annotations

from pathlib import Path
from typing import Final

import structlog

from zetcd.common.presence import exists
from zetcd.config import Config
from zetcd.config.loading import contains_log
from zetcd.errors import InvalidArgument
from zetcd.runtime.files.durable import OSFileSystem
from zetcd.runtime.files.etcd_files import refuse_etcd_data
lazy from zetcd.offline.check.member_lock import MemberPaths
lazy from zetcd.offline.lone_member import force_single_member

_DONE: Final = Path("member") / "new-cluster-forced"


def force_new_cluster(config: Config) -> None:
    """Make this member the sole member of its cluster, unless the flag has already been applied.

    Raises:
        InvalidArgument: the data directory does not contain any member data.
        ZetcdError, OSError: see `force_single_member`.
    """
    log = structlog.get_logger()
    if not contains_log(config.wal_dir):
        refuse_etcd_data(config)
        raise InvalidArgument(
            f"--force-new-cluster requires existing member data, but none was found in {config.data_dir} (log: "
            f"{config.wal_dir}); check --data-dir and --wal-dir, or remove the flag to bootstrap an empty cluster"
        )
    done = Path(config.data_dir) / _DONE
    if exists(done):
        log.warning(
            "ignoring --force-new-cluster because it was already applied: members added since then are kept",
            mend="remove the flag; if quorum is lost again, start the member once without the flag and then "
            "restart it with the flag",
        )
        return
    made = force_single_member(MemberPaths.of_config(config))
    if made.recovered is not None:
        log.warning(
            "forced a new cluster: this member is the only one now, and has kept its data",
            **{"removed-members": made.removed_names()},
            effects="; ".join(made.notes),
            mend="remove the flag, and then use member add to add new members",
        )
    files = OSFileSystem()
    files.make_directory(str(done.parent))
    done.touch()
    files.sync_directory(str(done.parent))


def remove_marker(config: Config) -> None:
    """Delete the marker file, so that ``--force-new-cluster`` takes effect the next time it is specified."""
    (Path(config.data_dir) / _DONE).unlink(missing_ok=True)
