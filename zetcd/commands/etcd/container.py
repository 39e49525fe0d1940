"""The command ``etcd`` of the image that replaces etcd's own image and Bitnami's. See docs/compose.md."""

from __future__ import annotations

import os
import signal
import sys
from collections.abc import Sequence
from typing import NoReturn

from zetcd.commands.lean_start import collector_paused, import_now, import_structlog_without_rich
from zetcd.runtime.processes.core_files import forbid_core_files
from zetcd.runtime.processes.stop_signals import exit_on_sigterm
lazy from zetcd.commands.etcd import bitnami, running, volumes
lazy from zetcd.commands.etcd.root_password import require_password
lazy from zetcd.runtime.files.mounts import read_mounts


def main(arguments: Sequence[str]) -> NoReturn:
    """Run a member, and then exit the process."""
    exit_on_sigterm(0)
    forbid_core_files()
    with collector_paused():
        import_structlog_without_rich()
        import_now(bitnami, running, volumes)
    settings, rest = running.read_arguments(arguments)
    with running.exit_if_invalid():
        found = bitnami.read_variables(os.environ)
        settings = running.with_all_sources(settings, rest, found.environment)
        if found.is_bitnami:
            bitnami.add_defaults(settings)
        mounts = volumes.mounts_of(read_mounts())
        volumes.choose_data_dir(settings, mounts, is_bitnami=found.is_bitnami)
        config = running.configure(settings, found.environment)
        volumes.refuse_etcd_volume(config)
        if found.is_bitnami:
            bitnami.check_cluster_variables(settings, config, found.environment)
    if found.password:
        require_password(config, settings, found.password)
        # A blocked signal stays pending until the new process can handle it.
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
        # The client has started threads, so the member needs a new process. That process does not get the password.
        os.execve(sys.executable, sys.orig_argv, bitnami.without_password(os.environ))  # noqa: S606
    running.run_member(config, settings, found.environment)


if __name__ == "__main__":
    main(sys.argv[1:])
