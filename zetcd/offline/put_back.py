"""Prepares the start of a member whose data directory was overwritten with an older copy, as kubeadm does."""

import os

import structlog

from zetcd.common.keys.encryption import KEY_FILE_VARIABLE
from zetcd.config import Config
from zetcd.errors import DiskFailed
from zetcd.offline.check.member_lock import MemberPaths
from zetcd.offline.lone_member import force_put_back_member
from zetcd.offline.overwritten import roll_back_to_copy
from zetcd.offline.scratch import lack_of_space


def return_to_copy(config: Config) -> None:
    """Roll the member back to the copy. For an only voter, that is a recovery, because clients have seen later writes.

    A lack of space never refuses the start, which would strand kubeadm in the middle of its rollback.

    Raises:
        ZetcdError, OSError: the files are damaged, their key is missing, or the disk has failed.
    """
    paths, log = MemberPaths.of_config(config), structlog.get_logger()
    if not roll_back_to_copy(paths):
        return
    # The offline tools take the key from the environment.
    os.environ[KEY_FILE_VARIABLE] = config.encryption_key_file
    try:
        made = force_put_back_member(paths)
    except (OSError, DiskFailed) as error:
        if lack_of_space(error) is None:
            raise
        log.error(
            "the disk has no room to raise the revision, so watchers may miss writes",
            mend="make room, and restart all clients",
        )
        return
    if made is not None:
        log.warning(
            "recovered the cluster from the copy",
            effects="; ".join(made.notes),
            **{"removed-members": made.removed_names()},
        )
