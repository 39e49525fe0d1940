"""Implements ``zetcd join``, which adds this machine to a cluster as a learner and then promotes it.

The command runs all of its checks before writing any file or removing any member. The only change that it makes during
the checks is to add the learner to the member list. This change is rolled back if the existing members cannot reach
this machine.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from zetcd.client import Client
from zetcd.client.directory import native_url
from zetcd.common.presence import exists
from zetcd.config import Config
from zetcd.config.shared import changed_settings
from zetcd.errors import ExitCode, ZetcdError
from zetcd.health import overview
from zetcd.health.replacement import matching_members, refusal_to_replace
from zetcd.health.verdict import Verdict, from_json
from zetcd.messages.browse import OverviewRequest, OverviewResponse
from zetcd.messages.cluster import HealthRequest, HealthResponse, Member
from zetcd.messages.endpoints_text import endpoints_text
from zetcd.setup import admin, archiving, install, learner, reach, recovery, units
from zetcd.setup.checks import check_machine
from zetcd.setup.host import Host
from zetcd.setup.member_config import MemberAddress
from zetcd.setup.report import SetupError, print_line
from zetcd.setup.secret import ClusterSecret, read_secret
from zetcd.supervision.identity import log_identity

#: The settings that only the first member of a cluster needs.
_BOOTSTRAP_SETTINGS: Final = ("initial-cluster", "initial-cluster-token", "raft.founding-until")


def join(host: Host, place: MemberAddress, secret_file: Path, replaced: str) -> None:
    """Add this machine to the cluster as a voting member.

    If ``replaced`` is set, it identifies the lost member that this machine replaces.
    """
    secret = _secret_to_use(host, secret_file)
    with admin.connect_as_root(secret) as client:
        members = client.member_list().members
        seen = overview.from_json(client.call(OverviewRequest(), OverviewResponse).overview)
        peers = [url for each in members for url in each.peer_urls]
        planned = install.plan(host, place, peers, seen.settings)
        config = planned.config
        own = _existing_member(host, config, members)
        if own is None:
            own = _register_learner(host, secret, client, config, replaced)
        endpoints = [*config.advertise_client_urls, *admin.client_urls(members)]
        secret = replace(secret, endpoints=tuple(dict.fromkeys(endpoints)))
        install.write_files(host, secret, planned)
        _adopt_settings(host, config, seen)
        has_started = bool(install.data_files(config))
        if host.is_system or not has_started:
            install.start(host, secret)
        if not (host.is_system or has_started):
            again = host.command("join", str(host.secret_file))
            print_line(
                f"{config.name} is not a voting member yet. Once it is running, promote it with:\n  {again}"
            )
        elif not own.is_learner or host.announce_change(
            f"promote {config.name} once it has caught up"
        ):
            _promote(client, replace(own, name=config.name))
    archiving.confirm(host, secret, config)
    install.print_memory_budget(config)
    # With --dir, the given secret file may belong to another member on this machine.
    is_in_use = not host.is_system and exists(secret_file.with_name(host.config_file.name))
    if not (host.is_dry_run or is_in_use or secret_file.samefile(host.secret_file)):
        print_line(f"Delete {secret_file}. This machine now has its own copy in {host.directory}.")


def _adopt_settings(host: Host, config: Config, seen: overview.Overview) -> None:
    """Adopt the archive's retention, and list the cluster's settings that this member does not have."""
    archives = (each.archive for each in seen.details if each.archive is not None)
    retention = next((each.retention for each in archives if each.retention is not None), None)
    if retention is not None:
        archiving.write_retention(host, units.retention_in(retention))
    own = changed_settings(config)
    lacking = [
        name
        for name, value in seen.settings.items()
        if name not in _BOOTSTRAP_SETTINGS and (name not in own or value not in ("", own[name]))
    ]
    lacking += [] if seen.settings else ["all changes to config.toml except the quota"]
    lacking += ["the archive's retention"] if retention is None else []
    if lacking:
        print_line(
            f"Warning: these settings of an existing member were not carried over: {', '.join(lacking)}. "
            f"Compare {host.directory} with that member's, and restart this member after any change."
        )


def _secret_to_use(host: Host, secret_file: Path) -> ClusterSecret:
    given, earlier = read_secret(secret_file), install.saved_secret(host)
    if not given.cluster_id:
        text = f"{secret_file} was copied before zetcd init finished; copy it again"
        raise SetupError(text, ExitCode.CONFIG)
    if earlier is None:
        return given
    if earlier.cluster_id != given.cluster_id:
        raise SetupError(
            f"this machine already belongs to a cluster, and {secret_file} is for a different one. To switch "
            f"clusters, stop the services on this machine, then move {host.directory} and the data directory "
            "aside",
            ExitCode.DATA_DIR,
        )
    # Use the newer secret so that an outdated copy can never undo a key rotation.
    newer = max(earlier, given, key=recovery.ArchivedSecret.of)
    if newer.archive.url == earlier.archive.url:
        # Keep this machine's credentials, as a key rotation does.
        newer = replace(newer, archive=earlier.archive)
    others = [each for each in given.endpoints + earlier.endpoints if each != earlier.endpoints[0]]
    # Put this machine's endpoint last, because a learner cannot serve member list requests.
    return replace(newer, endpoints=(*dict.fromkeys(others), earlier.endpoints[0]))


def _existing_member(host: Host, config: Config, members: Sequence[Member]) -> Member | None:
    """Return the member that was previously started on this machine, or None if there is none."""
    if not exists(host.config_file):
        install.require_no_data(config)
    if not install.data_files(config):
        return None
    identity = log_identity(Path(config.wal_dir))
    if identity is None:
        return next(
            (each for each in members if each.is_learner and learner.is_local_member(each, config)),
            None,
        )
    own = next((each for each in members if each.id == identity.member_id), None)
    if own is None:
        text = f"{config.data_dir} belongs to a member that is no longer in the cluster; move the directory aside"
        raise SetupError(text, ExitCode.DATA_DIR)
    return own


def _register_learner(
    host: Host, secret: ClusterSecret, client: Client, config: Config, replaced: str
) -> Member:
    """Run the preflight checks, remove the member being replaced, and return the learner for this machine."""
    members, health = client.member_list().members, client.call(HealthRequest(), HealthResponse)
    verdict = from_json(health.verdict)
    old = member_to_replace(config, replaced, verdict, members, health.removed)
    seen = overview.from_json(client.call(OverviewRequest(), OverviewResponse).overview)
    check_machine(config, time.time() - seen.time)
    _check_archive(secret)
    voting = {each.id for each in verdict.members if each.votes}
    running = [each for each in members if f"{each.id:x}" in voting]
    reach.check_outgoing(secret, running)
    print_line("Joining:")
    install.prepare_user(host, secret.archive)
    recovery.record_endpoint(host, secret, config.advertise_client_urls[0])
    # If the old member had the same address, the other members are already trying to connect to it.
    listed = next((each for each in members if learner.is_local_member(each, config)), None)
    listed = listed or learner.add(host, client, config)
    try:
        if host.announce_change("check that the existing members can connect to this machine"):
            reach.check_incoming(secret, config, running)
    except BaseException:
        if listed is not old and host.announce_change("remove the newly added learner"):
            client.member_remove(listed.id)
        raise
    if old is not None and host.announce_change(f"remove lost member {old.name} ({old.id:x})"):
        client.member_remove(old.id)
    return learner.add(host, client, config) if listed is old else listed


def member_to_replace(
    config: Config,
    replaced: str,
    verdict: Verdict,
    members: Sequence[Member],
    removed: Sequence[Member],
) -> Member | None:
    """Return the member that must be removed before this machine joins, if any.

    Raise `SetupError` if another member already uses this machine's name or address.
    """
    # A learner added by a previous run does not count as a conflict.
    others = [
        e for e in members if e.name or not e.is_learner or not learner.is_local_member(e, config)
    ]
    found = matching_members(replaced, others)
    if replaced and len(found) != 1 and (found or not matching_members(replaced, removed)):
        names = ", ".join(f"{each.name} ({each.id:x})" for each in others)
        raise SetupError(
            f"invalid --replace value {replaced!r}: expected one of {names}", ExitCode.USAGE
        )
    for each in others:
        if each not in found and (
            each.name == config.name or learner.is_local_member(each, config)
        ):
            taken = "name" if each.name == config.name else "address"
            raise SetupError(
                f"the {taken} is already in use by {each.name} at {each.peer_urls[0]}. Choose a different "
                f"--{taken} or, if that member has been lost, add --replace {each.name or f'{each.id:x}'}",
                ExitCode.JOIN,
            )
    if found and (refusal := _refusal(found[0], verdict)):
        raise SetupError(f"cannot replace {replaced}: {refusal}", ExitCode.JOIN)
    return found[0] if found else None


def _refusal(old: Member, verdict: Verdict) -> str:
    health = next((each for each in verdict.members if each.id == f"{old.id:x}"), None)
    if health is None:
        return "a membership change is in progress. Try again"
    if health.answers:
        return "it is still running. Stop it first"
    if old.is_learner:
        return f"it is a learner. Remove it first: zetcdctl member remove {old.id:x}"
    return refusal_to_replace(health, [each for each in verdict.members if not each.is_learner])


def _check_archive(secret: ClusterSecret) -> None:
    store = recovery.open_archive(secret.archive)
    found = recovery.list_archived_secrets(store, secret.cluster_id)
    if not found:
        raise SetupError(
            f"this machine cannot find this cluster's archive at {secret.archive.url}; all members "
            "must share the same archive",
            ExitCode.DATA_DIR,
        )
    if found[-1] > recovery.ArchivedSecret.of(secret) or recovery.has_moved(store):
        text = (
            "the join secret predates the latest zetcd rotate step; get a new copy of the secret from a member "
            "that has completed that step"
        )
        raise SetupError(text, ExitCode.JOIN)


def _promote(client: Client, own: Member) -> None:
    verdict = learner.promote(client, own)
    print_line(f"\n{own.name} is now one of {verdict.voters} voting members.")
    if verdict.voters == 2:
        print_line(
            "Add a third machine now. A two-member cluster becomes unavailable if either member fails."
        )
    _print_endpoints(client)


def _print_endpoints(client: Client) -> None:
    try:
        members = client.member_list().members
    except ZetcdError as error:
        print_line(
            f"The new endpoints could not be listed ({error}). Give the clients those of: zetcdctl member list"
        )
        return
    with_native = [
        replace(each, native_urls=tuple(map(native_url, admin.client_urls([each]))))
        for each in members
    ]
    print_line(endpoints_text(with_native))
