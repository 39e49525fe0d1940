"""Runs the steps of ``zetcd standby prepare`` that have not yet been completed on this machine."""

from __future__ import annotations

import time
from collections.abc import Callable
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path
from typing import Final, NamedTuple

from zetcd.common.presence import exists
from zetcd.config import Config, config_from_table, load_config
from zetcd.config.loading import contains_log
from zetcd.config.urls import HostPort, is_secure
from zetcd.errors import ExitCode, NotConnected
from zetcd.messages.standby import StandbyQuery, StandbyStatus
from zetcd.runtime.standby_socket import MemberSocket
from zetcd.setup import install, learner, units
from zetcd.setup.checks import check_machine, why_unusable
from zetcd.setup.host import Host
from zetcd.setup.report import SetupError, print_line
from zetcd.setup.standby import files, layout, next_steps
from zetcd.setup.standby.clusters import Clusters
from zetcd.standby import readiness
from zetcd.standby.comparison import requires_certificates
from zetcd.standby.local_etcd import LocalEtcd
from zetcd.standby.source import SourceOptions
from zetcd.supervision.status_query import query_status

#: A function that finds the local etcd by its listen address or pid, or raises `SetupError`.
FindEtcd = Callable[[HostPort | None, int], LocalEtcd]

_TIMEOUT_SECONDS: Final = 120.0
_PROGRESS_SECONDS: Final = 5.0
_POLL_SECONDS: Final = 0.25


class PrepareOptions(NamedTuple):
    """The command-line options. Fields that are left empty take their default values."""

    credentials: SourceOptions
    pid: int = 0
    port_offset: int = 0
    #: The name of etcd's systemd unit, if the command should restart etcd.
    restart: str = ""


class Preparation:
    """A single run of ``zetcd standby prepare``. Methods raise `SetupError` on failure."""

    def __init__(self, host: Host, options: PrepareOptions, find: FindEtcd) -> None:
        self._host = host
        self._options = options
        self._find = find
        earlier = files.saved_layout(host)
        if earlier and options.port_offset not in (0, earlier.port_offset):
            text = (
                f"--port-offset {options.port_offset} does not match the offset that this machine was prepared "
                f"with ({earlier.port_offset})"
            )
            raise SetupError(text, ExitCode.USAGE)
        if options.restart and not (host.is_system and exists(host.config_file)):
            text = (
                "--restart requires systemd and can be used only after you have run this command once without "
                "the flag"
            )
            raise SetupError(text, ExitCode.USAGE)
        self._etcd = find(
            layout.address_of(earlier.listen_peer_url) if earlier else None, options.pid
        )
        print_line(f"Found etcd member {self._etcd.config.name} (pid {self._etcd.pid}).")
        self._layout = earlier or layout.layout_of(self._etcd, options.port_offset)
        self._pass_to = self._layout.pass_to(self._etcd)
        credentials = _with_default_tls(options.credentials, self._etcd.config)
        self._clusters = Clusters(credentials, self._layout, self._pass_to)

    def run(self) -> None:
        """Run every step that can run now, then print what the administrator should do next."""
        host = self._host
        if not exists(host.config_file):
            self._configure()
        if host.is_dry_run:
            return
        files.with_readable_files(host, self._etcd.table)
        self._start_replicator()
        if self._options.restart and not self._pass_to:
            self._restart_etcd()
        settings = layout.with_client_urls(files.read_settings(host), self._layout, self._pass_to)
        config = config_from_table(settings, str(host.config_file))
        files.write_settings(host, settings)
        self._enter(config)
        if self._start_member(config):
            self._promote(config)
            _wait_until_ready(config)
            self._print_summary(config)

    def _configure(self) -> None:
        """Run the preflight checks and write the initial configuration."""
        host = self._host
        etcd = self._etcd
        clusters = self._clusters
        layout.refuse(list(clusters.obstacles()))
        others = [url for e in clusters.members if e is not clusters.own for url in e.peerURLs]
        join = (
            self._layout.shifted(others) if not host.is_dry_run and clusters.find_standby() else []
        )
        settings = layout.member_settings(
            etcd, self._layout, host.data_dir, clusters.own.peerURLs, join
        )
        settings = layout.with_client_urls(settings, self._layout, self._pass_to)
        config = config_from_table(settings, "etcd's settings")
        install.require_no_data(config)
        check_machine(config, port_flag="--port-offset")
        left_out = "".join(f"\n  * {each}" for each in layout.not_carried_over(etcd, self._layout))
        print_line(
            (f"These etcd settings will not be carried over:{left_out}")
            if left_out
            else "All etcd settings will be carried over."
        )
        if host.is_dry_run:
            print_line(f"\n{files.settings_text(settings)}")
            return
        print_line("Setting up:")
        install.prepare_user(host)
        files.write_layout(host, self._layout)
        files.write_settings(host, files.with_readable_files(host, settings))

    def _start_replicator(self) -> None:
        """Start the replicator before taking the snapshot, so that changes are buffered before etcd compacts them."""
        host = self._host
        has_changed = files.write_credentials(host, self._clusters.options)
        if host.is_system:
            host.install_units(units.standby_units(host))
            host.run("systemctl", "restart" if has_changed else "start", "zetcd-standby")

    def _restart_etcd(self) -> None:
        """Restart etcd with its updated settings, provided that both clusters can tolerate the interruption."""
        config = load_config(self._host.config_file)
        if missing := self._unprepared(_status_of(config)):
            text = f"etcd was not restarted; prepare {' and '.join(missing)} first"
            raise SetupError(text, ExitCode.JOIN)
        _wait_until_ready(config)
        self._clusters.require_etcd_healthy()
        self._host.run("systemctl", "restart", "--", self._options.restart)
        _wait(self._why_etcd_is_down)
        self._pass_to = self._layout.pass_to(self._etcd)
        if not self._pass_to:
            step = next_steps.free_port_instructions(self._host, self._etcd, self._layout)
            raise SetupError(
                f"etcd is still listening on its original client port.\n{step}", ExitCode.CONFIG
            )

    def _why_etcd_is_down(self) -> str:
        with suppress(SetupError):
            self._etcd = self._find(layout.address_of(self._layout.listen_peer_url), 0)
            urls = self._etcd.config.listen_client_urls
            if any(url.endswith(f":{port}") for url in urls for port in self._etcd.ports):
                return ""
        return f"etcd is not listening for client connections. Check journalctl -u {self._options.restart}"

    def _enter(self, config: Config) -> None:
        """Arrange for an empty member to get its initial data.

        The member joins the standby if one is already running. Otherwise, it is seeded from etcd.
        """
        host = self._host
        install.discard_unfinished(config)
        if not contains_log(config.wal_dir):
            if url := self._clusters.find_standby():
                with self._clusters.client(url) as client:
                    if not any(
                        learner.is_local_member(e, config) for e in client.member_list().members
                    ):
                        learner.add(host, client, config)
                return
            if host.is_system:
                host.run("systemctl", "stop", "zetcd")
            print_line("  download a snapshot from etcd")
        elif Path(config.data_dir).stat().st_uid != 0:
            return
        with host.creating_data_dir(Path(config.data_dir)):
            if not contains_log(config.wal_dir):
                self._clusters.seed(config)

    def _start_member(self, config: Config) -> bool:
        """Ensure that the member is running on its configured ports.

        Return False if the administrator has to start or restart the member manually.
        """
        is_running = query_status(config).status is not None
        if is_running and why_unusable(*layout.address_of(config.listen_client_urls[0])):
            return True
        if self._host.is_system:
            self._host.run("systemctl", "restart", "zetcd")
        else:
            print_line(
                f"\n{next_steps.manual_start_instructions(self._host, is_running=is_running)}"
            )
        return self._host.is_system

    def _promote(self, config: Config) -> None:
        status = _status_of(config)
        if any(each.id == status.member_id and not each.is_learner for each in status.members):
            return
        if not (url := self._clusters.find_standby()):
            raise SetupError(
                "none of the other standby members are responding; start them first", ExitCode.JOIN
            )
        with self._clusters.client(url) as client:
            for each in client.member_list().members:
                if each.id == status.member_id:
                    learner.promote(client, each)

    def _unprepared(self, status: StandbyStatus) -> list[str]:
        voters = {url for each in status.members if not each.is_learner for url in each.peer_urls}
        others = (each for each in self._clusters.members if each is not self._clusters.own)
        return [e.name for e in others if voters.isdisjoint(self._layout.shifted(e.peerURLs))]

    def _print_summary(self, config: Config) -> None:
        host = self._host
        status = _status_of(config)
        offset = self._layout.port_offset
        passing = f" and forwarding client traffic to {self._pass_to}" if self._pass_to else ""
        print_line(f"\n{config.name} is replicating from etcd{passing}.")
        found = readiness.machine_problems(config, status, self._etcd)
        if problems := "".join(f"\n  * {each.text}" for each in found if each.blocks):
            raise SetupError(f"this machine is not ready for a cutover:{problems}", ExitCode.CONFIG)
        if missing := self._unprepared(status):
            flags = () if offset == layout.PORT_OFFSET else ("--port-offset", str(offset))
            print_line(next_steps.prepare_instructions(host, missing, flags))
        if self._pass_to:
            print_line(next_steps.cut_over(host, self._etcd))
        else:
            print_line(next_steps.free_port_instructions(host, self._etcd, self._layout))


def _with_default_tls(credentials: SourceOptions, etcd: Config) -> SourceOptions:
    """Fill in missing TLS options with etcd's own CA and certificate, as etcd's JSON gateway does."""
    if not any(map(is_secure, etcd.listen_client_urls)):
        return credentials
    tls, own = credentials.tls, etcd.client_transport_security
    tls = replace(tls, ca_file=tls.ca_file or own.trusted_ca_file)
    if requires_certificates(etcd) and not tls.cert_file:
        print_line(
            f"Because --cert was not specified, zetcd will use etcd's own certificate ({own.cert_file}) to "
            "authenticate."
        )
        tls = replace(tls, cert_file=own.cert_file, key_file=own.key_file)
    return replace(credentials, tls=tls)


def _status_of(config: Config) -> StandbyStatus:
    """Wait until the member has data, then return its standby status."""
    found: list[StandbyStatus] = []

    def why_unknown() -> str:
        with closing(MemberSocket(config)) as member, suppress(NotConnected):
            found.append(member.request(StandbyQuery()))
        return "" if found else "The member is not running or has no data yet. Check zetcd status."

    _wait(why_unknown)
    if not found[0].record.is_standby:
        raise SetupError(
            f"{config.data_dir} belongs to a primary cluster, so the cutover has already completed. Keep this "
            "data, because etcd does not have any of the writes made since the cutover. There is one exception: "
            "if you have rolled back to etcd from a snapshot and want to migrate again, stop all zetcd members "
            "and move their data directories aside",
            ExitCode.DATA_DIR,
        )
    return found[0]


def _wait_until_ready(config: Config) -> None:
    _wait(lambda: next(readiness.standby_problems(config, _status_of(config)), ""))


def _wait(why_not: Callable[[], str]) -> None:
    """Poll ``why_not`` until it returns an empty string, periodically printing the reason for the wait."""
    began = reported_at = time.monotonic()
    while reason := why_not():
        now = time.monotonic()
        if now - began > _TIMEOUT_SECONDS:
            raise SetupError(f"{reason}\nThen run this command again.")
        if now - reported_at >= _PROGRESS_SECONDS:
            reported_at = now
            print_line(f"  waiting: {reason}")
        time.sleep(_POLL_SECONDS)
