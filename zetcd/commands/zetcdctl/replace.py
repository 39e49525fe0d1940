"""The ``member replace`` command, which runs the steps chosen by `zetcd.health.replacement`."""

from __future__ import annotations

import shlex
import sys
import time
from collections.abc import Callable
from typing import Final
from urllib.parse import urlsplit

import click
from msgspec.structs import replace

from zetcd.client import Client
from zetcd.commands.zetcdctl.cli import Cli, command
from zetcd.commands.zetcdctl.exits import CtlError, Exit, bad_arguments
from zetcd.commands.zetcdctl.printer import MemberAdded, unsupported
from zetcd.errors import (
    Code,
    LearnerNotReady,
    MemberNotFound,
    MemberNotLearner,
    PeerURLExist,
    UnknownOutcome,
    ZetcdError,
)
from zetcd.messages.cluster import (
    HealthRequest,
    HealthResponse,
    MemberAddResponse,
    MemberListResponse,
)
from zetcd.messages.endpoints_text import endpoints_text
from zetcd.messages.request_text import printable
lazy from zetcd.commands.zetcdctl.status import POLL_SECONDS, combine_verdicts, survey
lazy from zetcd.commands.zetcdctl.top import program_of
lazy from zetcd.health import Verdict, Writes
lazy from zetcd.health.replacement import Action, ReplaceRequest, ReplaceStep, next_step
lazy from zetcd.health.verdict import codes, from_json

#: How long the proposed next step must remain unchanged before the command acts on it. After a member stops, it still
#: appears to be running for one election timeout plus one report interval. With a longer election timeout than the
#: default, the command may therefore refuse a member that has only just stopped, and must then be run again.
_SETTLE_SECONDS: Final = 2.5
#: How long to keep retrying after errors, once a replacement has started. Errors can persist during an election, for
#: example.
_TIMEOUT_SECONDS: Final = 30.0
#: Errors indicating that the cluster has changed since the step was chosen. The next poll will pick up the new state.
_STALE_STEP_ERRORS: Final = (
    UnknownOutcome,
    LearnerNotReady,
    MemberNotFound,
    MemberNotLearner,
    PeerURLExist,
)


@command("replace", short_help="Replaces a member with a new one of the same name")
@click.argument("arguments", nargs=-1, metavar="MEMBER")
@click.option(
    "--peer-urls",
    default="",
    help="peer URLs for the new member (default: the old member's peer URLs)",
)
@click.option(
    "--no-wait",
    is_flag=True,
    help="exit without waiting for the new member; rerun the command later to finish",
)
@click.option("--even-if-running", is_flag=True, help="replace the member even if it is running")
@click.pass_obj
def replace_member(
    cli: Cli, arguments: tuple[str, ...], *, peer_urls: str, no_wait: bool, even_if_running: bool
) -> None:
    """Replace a member with a new one of the same name.

    The command removes MEMBER, adds a learner in its place and prints the learner's configuration. It then waits for
    the learner to catch up and promotes it.

    The replacement is refused if it would leave the remaining members without a quorum. If the command is interrupted,
    run it again to resume.
    """
    cli.check()
    if cli.flags.write_out not in ("simple", "json"):
        raise unsupported(cli.flags.write_out)
    if len(arguments) != 1:
        raise bad_arguments("member replace requires exactly one argument, the member's name or ID")
    order = ReplaceRequest(arguments[0], _peer_urls(peer_urls), even_if_running, program_of(cli))
    replacement = _Replacement(cli, order, waits=not no_wait)
    try:
        replacement.run()
    except KeyboardInterrupt:
        raise CtlError(
            f"interrupted. To resume, run: {replacement.resume_command}", Exit.INTERRUPTED
        ) from None
    finally:
        replacement.disconnect()


def _peer_urls(text: str) -> tuple[str, ...]:
    """Parse the peer URLs up front, so that an invalid URL is rejected before the old member is removed."""
    urls = tuple(each.strip().rstrip("/") for each in text.split(",")) if text else ()
    for url in urls:
        try:
            parts = urlsplit(url)
            is_bare = url == f"{parts.scheme}://{parts.netloc}" and parts.username is None
            is_valid = (
                is_bare and parts.hostname and parts.port and url.isascii() and " " not in url
            )
        except ValueError:
            is_valid = False
        if not is_valid or url.partition(":")[0] not in ("http", "https", "tcp"):
            form = "http://HOST:PORT, https://HOST:PORT or tcp://HOST:PORT"
            raise bad_arguments(f"invalid URL {url!r} in --peer-urls: expected {form}")
    return urls


class _Replacement:
    """The state of a single ``member replace`` invocation."""

    def __init__(self, cli: Cli, request: ReplaceRequest, *, waits: bool) -> None:
        self._cli = cli
        self._request = request
        self._waits = waits
        self._client: Client | None = None
        #: Whether this run or an earlier one may have modified the cluster.
        self._has_begun = False
        #: Whether the old member has been removed. After that, any member with the same name is the replacement and
        #: must not be removed.
        self._is_old_removed = False
        self._has_added = False
        self._has_shown_settings = False
        #: The most recently chosen step, and the time at which it was first chosen.
        self._last_step: tuple[Action | None, float] = (None, 0.0)
        self._printed = ""

    @property
    def resume_command(self) -> str:
        """The command line that the user can run to resume the replacement."""
        urls = ",".join(self._request.peer_urls)
        flags = [f"--peer-urls={urls}"] if urls else []
        arguments = printable(shlex.join([self._request.target, *flags]))
        return f"{self._request.program} member replace {arguments}"

    def run(self) -> None:
        """Run the steps until the replacement is complete.

        Raises:
            CtlError: the replacement was refused or cannot continue.
        """
        worked_at = time.monotonic()
        while True:
            try:
                if self._step():
                    return
                worked_at = time.monotonic()
            except (CtlError, ZetcdError) as error:
                timeout = _TIMEOUT_SECONDS if self._has_begun else _SETTLE_SECONDS
                if not _is_transient(error) or time.monotonic() - worked_at >= timeout:
                    if not self._has_begun:
                        raise
                    raise CtlError(f"{error}\nTo resume, run: {self.resume_command}") from error
                self.disconnect()
            time.sleep(POLL_SECONDS)

    def disconnect(self) -> None:
        """Close the connection, forcing the next step to select an endpoint again."""
        if self._client is not None:
            self._client.close()
            self._client = None

    def _step(self) -> bool:
        """Run the next step and return whether the command is finished."""
        client = self._client = self._client or self._connect()
        # Fetch the member list first, so that the health verdict is never older than the list.
        listed = client.member_list()
        response = client.call(HealthRequest(), HealthResponse)
        move = next_step(
            self._request, from_json(response.verdict), listed.members, response.removed
        )
        is_settled, name = self._is_settled(move.action), printable(move.member.name)
        if move.action is Action.REFUSE:
            raise self._refusal(move.text)
        if move.action is Action.REMOVE:
            if self._is_old_removed:
                raise self._refusal(
                    f"the replacement for {name} was promoted but is not responding"
                )
            if is_settled or self._request.even_if_running:
                self._change(lambda: client.member_remove(move.member.id))
                self._print_line(f"Removed old member {name} (ID {move.member.id:x}).")
            return False
        if move.action is Action.DONE and not self._has_begun:
            if is_settled:
                self._print_line(
                    f"Nothing to do: {name} has already been replaced and is a voting member. {move.text}"
                )
                self._print_line(endpoints_text(listed.members))
            return is_settled
        self._is_old_removed = True
        self._request = self._request._replace(even_if_running=False)
        return self._advance_new_member(client, move, listed)

    def _is_settled(self, action: Action) -> bool:
        """Return whether the proposed next step has been stable for long enough to act on.

        The delay is needed because a member's reported state can be wrong for a short time.
        """
        now = time.monotonic()
        if action is not self._last_step[0]:
            self._last_step = (action, now)
        return now - self._last_step[1] >= _SETTLE_SECONDS

    def _advance_new_member(
        self, client: Client, move: ReplaceStep, listed: MemberListResponse
    ) -> bool:
        """Take the next step for the new member, and return whether the command is finished.

        The step is to add the member, wait for it or promote it.
        """
        member, name = move.member, printable(move.member.name)
        if move.action is Action.ADD:
            self._has_added = True
            self._change(lambda: client.member_add(member.peer_urls, is_learner=True))
            self._print_line(f"Added a learner to replace {name}.")
            return False
        self._has_begun = True
        if move.action is Action.WAIT:
            added = MemberAddResponse(listed.header, member, listed.members)
            return self._wait(move, added, client.cluster_id)
        if move.action is Action.PROMOTE:
            self._change(lambda: client.member_promote(member.id))
        self._print_line(f"{name} has been replaced. The new member {member.id:x} is now a voter.")
        # The list was fetched before the promotion.
        members = [replace(e, is_learner=False) if e.id == member.id else e for e in listed.members]
        self._print_line(endpoints_text(members))
        return True

    def _change(self, call: Callable[[], object]) -> None:
        try:
            call()
        except UnknownOutcome:
            self._has_begun = True
            raise
        self._has_begun = True

    def _wait(self, move: ReplaceStep, added: MemberAddResponse, cluster_id: int) -> bool:
        name = move.member.name
        has_started = any(each.id == move.member.id and each.name for each in added.members)
        if not (has_started or self._has_shown_settings):
            self._has_shown_settings = True
            if not self._has_added:
                self._print_line(
                    f"Resuming: a learner has already been added to replace {printable(name)}."
                )
            urls = ",".join(move.member.peer_urls)
            self._cli.show(
                MemberAdded(name, urls, cluster_id, added, sys.stdout.isatty(), is_replacement=True)
            )
            self._print_line(
                f"Start {printable(name)} with these settings and an empty data directory."
            )
        self._print_line(
            move.text
            if self._waits
            else (
                f"Once the new member is running, finish the replacement with: {self.resume_command}"
            )
        )
        return not self._waits

    def _connect(self) -> Client:
        """Connect to a voter that is not being replaced."""
        responses = survey(self._cli)
        verdict = combine_verdicts(responses)
        if verdict.writes in (Writes.STOPPED, Writes.UNKNOWN):
            code = Exit.ERROR if any(each.verdict for each in responses) else Exit.BAD_CONNECTION
            raise self._refusal(why_unusable(verdict), code)
        for each in responses:
            if each.verdict is not None and self._is_remaining_voter(each.verdict):
                return self._cli.client_of(each.endpoint)
        if verdict.voters == 1:
            raise self._refusal(
                "the cluster has only one voting member; add and promote another member first"
            )
        raise self._refusal("specify another voting member in --endpoints")

    def _is_remaining_voter(self, verdict: Verdict) -> bool:
        own = next((each for each in verdict.members if each.id == verdict.seen_by), None)
        if own is None or not own.votes or verdict.writes not in (Writes.WORK, Writes.REFUSED):
            return False
        target = self._request.target
        is_target = target == own.name or target.lower().lstrip("0") == own.id
        return not (is_target and self._request.even_if_running)

    def _refusal(self, text: str, code: int = Exit.ERROR) -> CtlError:
        unchanged = "" if self._has_begun else "\nNo changes were made."
        return CtlError(
            f"cannot replace {printable(self._request.target)}: {text}{unchanged}", code
        )

    def _print_line(self, text: str) -> None:
        if text != self._printed:
            self._printed = text
            sys.stderr.write(f"{text.rstrip()}\n")


def why_unusable(verdict: Verdict) -> str:
    """Return a message explaining why none of the endpoints can be used.

    If the endpoints do not all belong to the same cluster, they are rejected, because removing a member cannot be
    undone.
    """
    for each in verdict.findings:
        if each.code == codes.DIFFERENT_CLUSTERS:
            return "\n  ".join([each.text, *(printable(step.text) for step in each.steps)])
    found = [each.text for each in verdict.findings if not verdict.seen_by]
    return " ".join(["cannot reach any member that has a quorum.", verdict.summary, *found])


def _is_transient(error: CtlError | ZetcdError) -> bool:
    """Return whether the error may be transient."""
    if isinstance(error, (CtlError, *_STALE_STEP_ERRORS)):
        return True
    return error.code in (Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED, Code.RESOURCE_EXHAUSTED)
