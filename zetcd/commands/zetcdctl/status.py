"""The ``status`` command, which queries all endpoints and shows the best-informed health verdict."""

from __future__ import annotations

import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from typing import Final, NamedTuple

import click
import msgspec

from zetcd.commands.zetcdctl.cli import Cli, command, duration, emit
from zetcd.commands.zetcdctl.exits import Exit
from zetcd.commands.zetcdctl.largest_prefixes import show_largest_prefixes
from zetcd.commands.zetcdctl.printer import unsupported
from zetcd.commands.zetcdctl.top import program_of
from zetcd.errors import Code, NotCapable, UnknownMessage, ZetcdError
from zetcd.health import (
    Finding,
    Severity,
    Status,
    Step,
    Verdict,
    Writes,
    most_informed,
    unknown_verdict,
)
from zetcd.health.verdict import EXIT_CODES, codes
from zetcd.health.verdict.redaction import has_hidden_text
from zetcd.health.verdict.text import verdict_text
from zetcd.messages.request_text import printable

#: The polling interval, which matches how often members exchange reports.
POLL_SECONDS: Final = 0.5
_NOT_ZETCD: Final = "the endpoint is not running zetcd."


class EndpointResponse(NamedTuple):
    """An endpoint's response to a health request."""

    endpoint: str
    #: The endpoint's verdict. If the endpoint did not return one, this is None and ``error`` contains the reason.
    verdict: Verdict | None
    error: str = ""


def survey(cli: Cli) -> list[EndpointResponse]:
    """Query all endpoints concurrently. Authentication is skipped because it would require a quorum."""
    with ThreadPoolExecutor(len(cli.endpoints)) as threads:
        return list(threads.map(lambda endpoint: _query(cli, endpoint), cli.endpoints))


def _query(cli: Cli, endpoint: str) -> EndpointResponse:
    options = cli.anonymous_options((endpoint,))
    if "command_timeout" not in cli.given:
        # Use a short timeout so that a dead member does not delay the verdict. This is long enough because members
        # serve the request from memory.
        options = replace(options, timeout=options.connect_timeout)
    try:
        with cli.connect(options) as client:
            return EndpointResponse(endpoint, client.health())
    except ZetcdError as error:
        is_foreign = (
            isinstance(error, (NotCapable, UnknownMessage)) or error.code is Code.UNIMPLEMENTED
        )
        return EndpointResponse(endpoint, None, _NOT_ZETCD if is_foreign else str(error))


def _with_addresses(cli: Cli, responses: list[EndpointResponse]) -> list[EndpointResponse]:
    """Ask for the best verdict again as the user, if its output would lack addresses and a login can succeed."""
    verdicts = [each.verdict for each in responses if each.verdict is not None]
    if not verdicts or (cli.would_prompt and not sys.stdin.isatty()):
        return responses
    best, flags = most_informed(verdicts), cli.flags
    lacks_urls = flags.write_out == "json" and not any(each.peer_urls for each in best.members)
    can_log_in = flags.auth_jwt_token or (
        flags.user and best.writes in (Writes.WORK, Writes.REFUSED)
    )
    if can_log_in and (lacks_urls or has_hidden_text(best)):
        endpoint = next(each.endpoint for each in responses if each.verdict is best)
        # The anonymous verdict is still an answer, and `--wait` has already judged its status.
        with suppress(ZetcdError), cli.connect(cli.options((endpoint,))) as client:
            if (whole := client.health()).status is best.status:
                others = [each for each in responses if each.verdict is None]
                return [EndpointResponse(endpoint, whole), *others]
    return responses


def combine_verdicts(responses: list[EndpointResponse]) -> Verdict:
    """Return the best-informed verdict, adding a note for each endpoint that did not return one."""
    verdicts = [each.verdict for each in responses if each.verdict is not None]
    notes = [
        Finding(
            codes.NO_VERDICT,
            Severity.NOTE,
            f"Could not get a health report from {each.endpoint}: {each.error}",
        )
        for each in responses
        if each.verdict is None
    ]
    if verdicts:
        best = most_informed(verdicts)
        return msgspec.structs.replace(best, findings=(*best.findings, *notes))
    if all(each.error == _NOT_ZETCD for each in responses):
        step = Step("For etcd, run:", "zetcdctl endpoint status -w table")
    else:
        step = Step(
            "Check --endpoints, or run the following command on a member's host:", "zetcd status"
        )
    notes[-1] = msgspec.structs.replace(notes[-1], steps=(step,))
    return unknown_verdict("None of the endpoints returned a health report.", notes)


def with_program(verdict: Verdict, program: str) -> Verdict:
    """Rewrite the verdict's suggested commands to use ``program``, so that they target the same cluster."""

    def changed(step: Step) -> Step:
        text = step.text.replace("(zetcdctl ", f"({program} ")
        first, space, rest = step.command.partition(" ")
        typed = program + space + rest if first == "zetcdctl" else step.command
        return msgspec.structs.replace(step, text=text, command=typed)

    findings = tuple(
        msgspec.structs.replace(each, steps=tuple(map(changed, each.steps)))
        for each in verdict.findings
    )
    return msgspec.structs.replace(verdict, findings=findings)


@command("status", short_help="Shows write availability, fault tolerance and recommended actions")
@click.option(
    "--check",
    is_flag=True,
    help="report health in the exit code: 0 (healthy), 20 (warning), 21 (at risk), 22 (writes unavailable) "
    "or 23 (unknown)",
)
@click.option(
    "--wait",
    type=duration,
    metavar="DURATION",
    help="wait up to this long for the cluster to become healthy; implies --check",
)
@click.pass_obj
def status(cli: Cli, *, check: bool, wait: float | None) -> int:
    """Show the health of the cluster.

    This command does not require a quorum or authentication.
    """
    cli.check()
    if cli.flags.write_out not in ("simple", "table", "json"):
        raise unsupported(cli.flags.write_out)
    responses = _with_addresses(cli, _wait_until_healthy(cli, wait or 0.0))
    verdict = combine_verdicts(responses)
    if cli.flags.write_out == "json":
        emit(msgspec.json.encode(verdict) + b"\n")
    else:
        emit(verdict_text(with_program(verdict, program_of(cli))).encode())
    if check or wait is not None:
        return EXIT_CODES[verdict.status]
    if cli.flags.write_out != "json":
        show_largest_prefixes(cli, verdict)
    return Exit.SUCCESS if any(each.verdict for each in responses) else Exit.BAD_CONNECTION


def _wait_until_healthy(cli: Cli, seconds: float) -> list[EndpointResponse]:
    """Wait for the cluster to become healthy and return the latest responses. Progress is printed to stderr."""
    deadline = time.monotonic() + seconds
    said: set[str] = set()
    while True:
        responses = survey(cli)
        verdict = combine_verdicts(responses)
        if verdict.status is Status.HEALTHY or time.monotonic() >= deadline:
            return responses
        reason = verdict.findings[0].text if verdict.findings else verdict.summary
        if reason not in said:
            sys.stderr.write(f"Waiting: {printable(reason)}\n")
            said.add(reason)
        time.sleep(POLL_SECONDS)
        cli.forget_failed_probe()
