"""Commands for managing cluster membership and leadership."""

from __future__ import annotations

import sys
from typing import Final
from urllib.parse import urlsplit

import click

from zetcd.commands.zetcdctl.cli import Cli, command
from zetcd.commands.zetcdctl.exits import CtlError, bad_arguments
from zetcd.commands.zetcdctl.groups import CtlGroup
from zetcd.commands.zetcdctl.printer import LeaderMoved, MemberAdded, MemberChange, unsupported
from zetcd.commands.zetcdctl.replace import replace_member
from zetcd.common.go_text import parse_uint, quote
from zetcd.common.member_name import is_member_name
from zetcd.common.name_lookup import is_address
from zetcd.errors import NotSupportedForLearner, ZetcdError
from zetcd.messages.cluster import Member
from zetcd.messages.endpoints_text import endpoints_text

#: A hexadecimal number with at least this many digits is assumed to be a member id, so the member list is not fetched.
_ID_DIGITS_MIN: Final = 13
#: The default timeout of `move-leader`, which takes up to six syncs.
_MOVE_SECONDS: Final = 30.0


@click.group("member", cls=CtlGroup, short_help="Membership related commands")
def member() -> None:
    """Manage cluster membership."""


@command("list", short_help="Lists all members in the cluster")
@click.option(
    "--consistency", default="l", help="read consistency: linearizable (l) or serializable (s)"
)
@click.pass_obj
def list_members(cli: Cli, *, consistency: str) -> None:
    """List all members of the cluster."""
    cli.check()
    if consistency not in ("l", "s"):
        raise bad_arguments(f'unknown consistency flag "{consistency}"')
    cli.show(cli.client.member_list(linearizable=consistency == "l"))


def _cluster_id(cli: Cli) -> int:
    return cli.origin.cluster_id


@command("add", short_help="Adds a member to the cluster")
@click.argument("arguments", nargs=-1, metavar="NAME")
@click.option(
    "--peer-urls", default="", help="comma-separated list of peer URLs for the new member"
)
@click.option(
    "--learner",
    is_flag=True,
    help="add the member as a learner, which replicates the log but does not vote",
)
@click.pass_obj
def add_member(cli: Cli, arguments: tuple[str, ...], *, peer_urls: str, learner: bool) -> None:
    """Add a member and print the settings needed to start it."""
    cli.check()
    if not arguments:
        raise bad_arguments("member name not provided")
    if len(arguments) > 1:
        urls = [each for each in arguments if each.lower().startswith(("http", "tcp"))]
        meant = "".join(f", did you mean --peer-urls={each}" for each in urls)
        raise bad_arguments(f"too many arguments{meant}")
    _check_new_name(cli, arguments[0], _urls(peer_urls))
    response = cli.client.member_add(_urls(peer_urls), is_learner=learner)
    is_for_people = sys.stdout.isatty()
    cli.show(MemberAdded(arguments[0], peer_urls, _cluster_id(cli), response, is_for_people))
    if not learner:
        sys.stderr.write(
            "Note: start the new member now. It already counts toward the quorum, but cannot vote until it has caught "
            "up. Until then, a cluster that had one voter takes no writes, and a larger one may stop if it loses a "
            "member. Next time, use --learner, which avoids both.\n"
        )
        _show_endpoints(cli, response.members)


def _show_endpoints(cli: Cli, members: tuple[Member, ...]) -> None:
    """Print the voters' endpoints, unless a program reads the output, which ``docker exec -t`` merges with stderr."""
    if cli.is_simple:
        click.echo(endpoints_text(members), err=True)


def _check_new_name(cli: Cli, name: str, urls: tuple[str, ...]) -> None:
    """Refuse a name with which the new member could not start."""
    if not is_member_name(name) or name.startswith(" "):
        raise bad_arguments(
            f"invalid member name {quote(name)}: use printable characters, with no commas, equals signs or leading "
            'spaces, such as "node4"'
        )
    for each in cli.client.member_list(linearizable=False).members:
        # Scripts that repeat the command look for the cluster's own error about the peer URLs.
        if each.name == name and set(urls).isdisjoint(each.peer_urls):
            raise bad_arguments(
                f"member {each.id:x} is already named {quote(name)}: choose another name, or remove that member first"
            )


@command("remove", short_help="Removes a member from the cluster")
@click.argument("arguments", nargs=-1, metavar="MEMBER")
@click.pass_obj
def remove_member(cli: Cli, arguments: tuple[str, ...]) -> None:
    """Permanently remove a member from the cluster.

    MEMBER is the member's name or ID.
    """
    cli.check()
    member_id = _member_id(cli, arguments)
    response = cli.client.member_remove(member_id)
    cli.show(MemberChange(member_id, "removed from", _cluster_id(cli), response))
    _show_endpoints(cli, response.members)


@command("update", short_help="Updates a member in the cluster")
@click.argument("arguments", nargs=-1, metavar="MEMBER")
@click.option(
    "--peer-urls", default="", help="comma-separated list of new peer URLs for the member"
)
@click.pass_obj
def update_member(cli: Cli, arguments: tuple[str, ...], *, peer_urls: str) -> None:
    """Update a member's peer URLs.

    MEMBER is the member's name or ID.
    """
    cli.check()
    urls = _urls(peer_urls)
    member_id = _member_id(cli, arguments)
    response = cli.client.member_update(member_id, urls)
    cli.show(MemberChange(member_id, "updated in", _cluster_id(cli), response))


@command("promote", short_help="Promotes a non-voting member in the cluster")
@click.argument("arguments", nargs=-1, metavar="MEMBER")
@click.pass_obj
def promote_member(cli: Cli, arguments: tuple[str, ...]) -> None:
    """Promote a learner to a voting member.

    MEMBER is the learner's name or ID.
    """
    cli.check()
    member_id = _member_id(cli, arguments)
    response = cli.client.member_promote(member_id)
    cli.show(MemberChange(member_id, "promoted in", _cluster_id(cli), response))
    _show_endpoints(cli, response.members)


def _urls(text: str) -> tuple[str, ...]:
    if not text:
        raise bad_arguments("member peer urls not provided")
    return tuple(each.strip() for each in text.split(","))


def _member_id(cli: Cli, arguments: tuple[str, ...]) -> int:
    if len(arguments) != 1:
        raise bad_arguments("member ID is not provided")
    return _id_of(cli, arguments[0], "bad member ID arg")


def _id_of(cli: Cli, text: str, error_text: str) -> int:
    """Resolve a command-line argument to a member id, matching ids first and then names.

    A member has no name until it starts, so unstarted members are matched by host name. Note that a name such as
    ``db1`` is also a valid hexadecimal id. An unknown id is returned as is, for the cluster to reject.
    """
    number, reason = None, ""
    try:
        number = parse_uint(text, 16)
    except ValueError as error:
        reason = str(error)
    if number is not None and len(text) >= _ID_DIGITS_MIN:
        return number
    try:
        members = cli.client.member_list().members
    except ZetcdError as error:
        if number is not None:
            raise
        # etcdctl, which accepts no names, also takes this for a bad argument.
        raise bad_arguments(
            f"cannot look up member name {quote(text)}: {error}; parsing it as an ID also failed: {error_text}"
        ) from error
    named = [each.id for each in members if text and each.name == text]
    unstarted = [each for each in members if not each.name]
    named = named or [each.id for each in unstarted if _is_at(each, text)]
    if number is not None and (not named or any(each.id == number for each in members)):
        return number
    if len(named) == 1:
        return named[0]
    if named:
        ids = ", ".join(f"{each:x}" for each in named)
        raise bad_arguments(
            f"more than one member is named {quote(text)}; specify one of these IDs instead: {ids}"
        )
    if unstarted:
        listed = ", ".join(
            f"{each.id:x} at {quote(','.join(each.peer_urls))}" for each in unstarted
        )
        raise bad_arguments(
            f"no member is named {quote(text)}. Members have no name until they have started and caught up, so "
            f"wait, or specify one by its ID: {listed}"
        )
    known = ", ".join(quote(each.name) if each.name else f"{each.id:x}" for each in members)
    raise bad_arguments(
        f"{error_text} ({reason}), expecting ID in Hex or a name from this list: {known}"
    )


def _is_at(unstarted: Member, name: str) -> bool:
    """Return whether ``name`` is the host in a member's peer URL. A host name may lack its domain."""
    hosts = [urlsplit(url).hostname or "" for url in unstarted.peer_urls]
    short = [each.partition(".")[0] for each in hosts if not is_address(each)]
    return name.strip("[]").lower() in filter(None, (*hosts, *short))


for each_command in (
    list_members,
    add_member,
    remove_member,
    replace_member,
    update_member,
    promote_member,
):
    member.add_command(each_command)


@command("move-leader", short_help="Transfers leadership to another member")
@click.argument("arguments", nargs=-1, metavar="MEMBER")
@click.pass_obj
def move_leader(cli: Cli, arguments: tuple[str, ...]) -> None:
    """Transfer leadership to another member.

    MEMBER is the name or ID of the new leader. The endpoints must include the current leader.
    --command-timeout defaults to 30 seconds.
    """
    cli.check()
    if len(arguments) != 1:
        raise bad_arguments("move-leader command needs 1 argument")
    if cli.flags.write_out == "fields":
        raise unsupported("fields")
    target_id = _id_of(cli, arguments[0], "bad member ID")
    failure: ZetcdError | None = None
    for endpoint in cli.endpoints:
        with cli.client_of(endpoint) as client:
            try:
                leader_id = client.status().leader
            except NotSupportedForLearner:
                continue  # A learner rejects logins and cannot be the leader.
            except ZetcdError as error:
                failure = failure or error
                continue
            if leader_id and leader_id == client.member_id:
                is_given = "command_timeout" in cli.given
                client.move_leader(target_id, timeout=None if is_given else _MOVE_SECONDS)
                cli.show(LeaderMoved(leader_id, target_id))
                return
    if failure:
        raise CtlError(str(failure)) from failure
    raise bad_arguments(f"no leader endpoint given at [{' '.join(cli.endpoints)}]")
