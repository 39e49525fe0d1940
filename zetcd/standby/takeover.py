"""Implements ``zetcd standby cutover`` by running the steps chosen by `cutover` and printing progress."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from time import monotonic, sleep
from typing import Final

from zetcd.client.web import parse_web_address
from zetcd.config import Config
from zetcd.core.standby import passes_through
from zetcd.errors import Code, NotConnected
from zetcd.messages.standby import Outcome, Phase, StandbyQuery, StandbyStatus, SwitchRequest
from zetcd.runtime.standby_socket import MemberSocket
from zetcd.standby import mirror, probes, proof, readiness, way_back
from zetcd.standby.command import (
    RETRY_HINT,
    TIMEOUT_SECONDS,
    CommandFailed,
    PrintLine,
    confirmed_status,
)
from zetcd.standby.cutover import (
    HOLD_SECONDS_MAX,
    PAUSE_SECONDS_MAX,
    Attempt,
    CutoverStep,
    SourceState,
    begin,
)
from zetcd.standby.fence import SourceFence, settle_once
from zetcd.standby.following import ReplicationBlocked
from zetcd.standby.local_etcd import LocalEtcd
from zetcd.standby.promotion import promote
from zetcd.standby.source import SourceClient, SourceError, SourceOptions

__all__ = ["CommandFailed", "Cutover", "PrintLine", "promote"]

_POLL_SECONDS: Final = 0.005
#: The maximum time it takes to detect that a connection has been closed.
_CLOSING_SECONDS: Final = 0.5
#: How many times the final comparison is retried if the connection is lost.
_PROOF_RETRIES: Final = 2
_FAILURES: Final = (SourceError, NotConnected, ReplicationBlocked)
_SECOND: Final = (
    "Another cutover is in progress or has just finished, so this command made no changes. Wait for the other "
    "cutover to finish, then run this command again to see the result."
)
_OUTDATED: Final = (
    "The source is a zetcd cluster that cannot pause its clients. Upgrade all of its members, or cancel its "
    "downgrade. The standby will keep replicating in the meantime."
)


def _text(error: Exception) -> str:
    if isinstance(error, ReplicationBlocked):
        return error.private or error.detail
    return error.detail if isinstance(error, NotConnected) else str(error)


class Cutover:
    """A single run of ``zetcd standby cutover``. Methods raise `CommandFailed` on failure."""

    def __init__(
        self,
        config: Config,
        options: SourceOptions,
        print_line: PrintLine,
        etcd: LocalEtcd | None = None,
        edited_at: float = 0.0,
    ) -> None:
        """Connect to the standby and fetch its current state.

        ``etcd`` describes the etcd process that ``pass-to`` points to, if its settings are readable. ``edited_at`` is
        the configuration file's modification time.
        """
        self._edited_at = edited_at
        self._config = config
        self._print_line = print_line
        self._stack = ExitStack()
        self._member = self._stack.enter_context(closing(MemberSocket(config)))
        self._status = confirmed_status(self._member)
        self._etcd = etcd
        self._direct_options = self._direct(options)
        self._source = self._stack.enter_context(SourceClient(self._direct_options))
        self._etcd_endpoints = self._stack.enter_context(
            closing(readiness.EtcdEndpoints(config, options))
        )
        self._fence = SourceFence(self._source, self._status)

    def close(self) -> None:
        self._stack.close()

    def _direct(self, options: SourceOptions) -> SourceOptions:
        """Return options for connecting directly to the source.

        Without a direct connection, a delayed alarm request sent to etcd's advertised URLs could reach the new primary.
        """
        record, pass_to = self._status.record, self._config.standby.pass_to
        if not pass_to or (record.is_standby and not passes_through(record)):
            return options
        first = parse_web_address(options.endpoints[0])
        tls = replace(options.tls, server_name=options.host_of(self._config.advertise_client_urls))
        return replace(options, endpoints=(f"{first.scheme}://{pass_to}",), tls=tls)

    def check(self) -> None:
        """Run the readiness checks and report any problems."""
        record = self._status.record
        if not record.is_standby:
            self._refuse_primary()
            self._print_line(
                f"The cutover was already committed at revision {record.revision}, so there is nothing to check."
            )
            return
        self._check()
        self._print_line("Ready for a cutover. No changes were made.")

    def run(self) -> None:
        """Run the seven cutover steps, skipping any that are already complete."""
        self._await_earlier_attempt()
        if self._status.record.is_standby:
            self._check()
            self._attempt(self._prepare())
        else:
            self._refuse_primary()
            self._print_line(
                f"The cutover was already committed at revision {self._status.record.revision}."
            )
        self._finish()

    def _step(self, number: int, name: str, text: str) -> None:
        self._print_line(f"{number}/7 {name:<8}{text}")

    def _refuse_primary(self) -> None:
        record = self._status.record
        if record.phase is not Phase.OPEN or record.is_forced or not record.revision:
            raise CommandFailed(
                "This cluster is a primary. Run the cutover on one of the standby cluster's hosts."
            )

    def _refuse_concurrent(self) -> None:
        """Raise `CommandFailed` if another cutover command has started an attempt in the meantime."""
        with suppress(NotConnected):
            if self._member.request(StandbyQuery()).record.attempt > self._status.record.attempt:
                raise CommandFailed(_SECOND) from None

    def _await_earlier_attempt(self) -> None:
        """Wait for any earlier cutover attempt to finish, or abandon it if the process running it has died."""
        record, end = self._status.record, monotonic() + HOLD_SECONDS_MAX
        if not record.is_standby or not record.attempt:
            return
        if record.phase is Phase.HELD:
            self._print_line(
                f"Clients are paused by another cutover command (attempt {record.attempt}). Waiting for it to finish."
            )
            with suppress(NotConnected):
                while (
                    monotonic() < end
                    and self._member.request(StandbyQuery()).record.phase is Phase.HELD
                ):
                    sleep(0.05)
        # A failed cleanup will be reported by the readiness checks.
        self._settle(record.attempt, HOLD_SECONDS_MAX)

    def _settle(self, overdue: int, seconds: float = TIMEOUT_SECONDS) -> str:
        """Clean up after an attempt, abandoning it unless the standby has been promoted.

        Return an error message if the cleanup failed, or an empty string on success.
        """
        end = monotonic() + seconds
        while True:
            try:
                status = self._member.request(SwitchRequest())
                if status.outcome is not Outcome.DONE:
                    raise NotConnected(status.reason)
                self._status = status
                done = settle_once(self._fence, self._member, status, overdue)
                if not done:
                    return ""
                reason = done[-1]
            except _FAILURES as error:
                reason = _text(error)
                sleep(0.05)
            if monotonic() >= end:
                return reason

    # --- before clients are paused ------------------------------------------------------------------

    def _check(self) -> None:
        problems = list(dict.fromkeys(self._problems()))
        if problems:
            self._refuse_concurrent()
            lines = "".join(f"\n  * {each}" for each in problems)
            raise CommandFailed(f"Not ready for a cutover. No changes were made.{lines}")
        kind = "zetcd" if self._fence.is_zetcd() else "etcd"
        self._step(
            1, "Check", f"the standby is replicating from {kind} {self._fence.peer:x} and is ready"
        )

    def _problems(self) -> Iterator[str]:
        status = self._status
        if status.record.phase is not Phase.OPEN:
            yield (
                f"Another cutover (attempt {status.record.attempt}) is in the {status.record.phase.name.lower()} "
                "phase. Wait for it to finish."
            )
        yield from readiness.standby_problems(self._config, status)
        if not status.record.peer:
            return
        try:
            if self._fence.is_outdated():
                yield _OUTDATED
                return
            yield from readiness.source_problems(self._fence, self._member, status)
            yield from self._differences()
            if not self._fence.is_zetcd():
                yield from self._etcd_endpoints.check(self._source, self._fence, status)
            else:
                yield from self._check_failback()
        except SourceError as error:
            yield readiness.refusal_of(error)
        except NotConnected as error:
            yield f"The member is not responding: {error.detail}. Run zetcd status for details."

    def _differences(self) -> Iterator[str]:
        """Compare the clusters. Yield the differences that block a cutover, and print the rest as notes."""
        options = replace(self._direct_options, endpoints=(self._source.endpoint,))
        is_zetcd = self._fence.is_zetcd()
        found = list(probes.absent_members(self._source)) if is_zetcd else []
        found += readiness.config_edit_problems(self._config, self._edited_at, is_zetcd=is_zetcd)
        found += readiness.client_differences(
            self._config, options, self._status, self._etcd, is_zetcd=is_zetcd
        )
        for each in found:
            if each.blocks:
                yield each.text
            else:
                self._print_line(f"Note: {each.text}")

    def _check_failback(self) -> Iterator[str]:
        replicators = way_back.replicators_at(self._source, self._status.cluster_id)
        if not replicators:
            self._print_line(f"Note: {way_back.UNCHECKED_WARNING}")
        elif problem := way_back.problem_of(replicators, self._status.cluster_id):
            yield problem

    def _prepare(self) -> Attempt:
        """Before clients are paused, do all of the work that scales with the size of the store."""
        try:
            revision = self._member.request(StandbyQuery()).revision
            self._fence.revision()
            found = proof.compare(self._source, self._fence, self._member, revision)
            if found.difference:
                raise CommandFailed(
                    f"The stores differ at revision {revision}: {found.difference}. No changes were made. Reseed "
                    "the standby."
                )
            mirror.copy_users(self._source, self._member, self._config.data_dir)
            mirror.copy_leases(self._source, self._member, all_ttls=True)
            self._step(2, "Prove", f"{found.equal_keys:,} keys match at revision {revision}")
            self._source.login()
            self._etcd_endpoints.open_streams()
            # Wait for the standby to catch up first, so that the backlog from the comparison does not prolong the pause
            # for clients.
            if behind := readiness.lag(self._fence, self._member):
                raise CommandFailed(f"{behind} No changes were made.")
            attempt = begin(self._status.record, self._fence.state())
        except _FAILURES as error:
            self._refuse_concurrent()
            raise CommandFailed(
                f"Failed to compare the stores: {_text(error)}. No changes were made. {RETRY_HINT}"
            ) from None
        if attempt is None:
            raise CommandFailed(_SECOND)
        return attempt

    # --- while clients are paused ---------------------------------------------------------------------

    def _attempt(self, attempt: Attempt) -> None:
        began = monotonic()
        try:
            while attempt.step is not CutoverStep.END:
                attempt = self._advance(attempt, began)
        finally:
            # This cleanup also runs if the command is interrupted by SIGINT or SIGTERM.
            is_promoted = attempt.step is CutoverStep.END and not attempt.reason
            unsettled = "" if is_promoted or attempt.is_second else self._settle(attempt.number)
        seconds = monotonic() - began
        if is_promoted:
            self._status = confirmed_status(self._member)
        record = self._status.record
        if attempt.is_second:
            raise CommandFailed(f"{_SECOND} (This attempt failed while {attempt.reason}.)")
        if not record.is_standby:
            self._step(
                6,
                "Promote",
                f"this cluster is now serving; clients were paused for {seconds:.2f} s",
            )
        elif unsettled:
            raise CommandFailed(
                f"Attempt {attempt.number} failed while {attempt.reason}. The outcome is unknown: {unsettled}. "
                "Clients may still be paused. The replicators will release them as soon as both clusters "
                f"respond. {RETRY_HINT}"
            )
        else:
            raise CommandFailed(
                f"Attempt {attempt.number} was abandoned after {seconds:.2f} s while {attempt.reason}. The "
                f"source continues to serve clients. {RETRY_HINT}"
            )

    def _advance(self, attempt: Attempt, began: float) -> Attempt:
        left = began + PAUSE_SECONDS_MAX - monotonic()
        if left <= 0:
            return attempt.failed(attempt.reason or f"timed out after {PAUSE_SECONDS_MAX} s")
        try:
            after = attempt.after(self._execute_step(attempt, left))
        except (*_FAILURES, CommandFailed) as error:
            return attempt.failed(_text(error))
        if after.step is attempt.step:
            sleep(_POLL_SECONDS)
        elif after.step in _PROGRESS_MESSAGES:
            number, name, text = _PROGRESS_MESSAGES[after.step]
            self._step(number, name, f"{text.format(after)} ({monotonic() - began:.2f} s)")
        return after

    def _execute_step(self, attempt: Attempt, seconds: float) -> StandbyStatus | SourceState:
        step = attempt.step
        if step in (CutoverStep.HOLD, CutoverStep.PROMOTE):
            return self._member.request(attempt.switch(), seconds)
        if step is CutoverStep.FENCE:
            if urls := self._etcd_endpoints.still_open(min(seconds, _CLOSING_SECONDS)):
                raise CommandFailed(
                    f"clients connecting to {', '.join(urls)} bypass the standby; put the standby in front of "
                    "etcd at those addresses"
                )
            if refusal := self._fence.send(attempt.number, seconds):
                raise CommandFailed(f"the source rejected the request: {refusal}")
        if step in (CutoverStep.FENCE, CutoverStep.VERIFY):
            return self._fence.state(seconds)
        if step is CutoverStep.RECONCILE:
            mirror.copy_leases(self._source, self._member, is_fenced=True, seconds=seconds)
            if mirror.have_users_changed(
                self._source, self._member.request(StandbyQuery(), seconds), seconds
            ):
                raise CommandFailed("users or roles were modified during the cutover")
        return self._member.request(StandbyQuery(), seconds)

    # --- after the cutover is committed ---------------------------------------------------------------

    def _finish(self) -> None:
        revision, unsettled = self._status.record.revision, ""
        rest = "Make sure that the source is now either a standby or permanently stopped."
        try:
            if not self._fence.is_zetcd():
                rest = "Now stop etcd permanently on every machine."
            elif not (unsettled := self._settle(0)):
                rest = "The source is now this cluster's standby."
            self._refuse_two_primaries()
            self._prove_again(revision)
        except _FAILURES as error:
            self._step(7, "Prove", f"the stores can no longer be compared: {_text(error)}")
        if unsettled:
            raise CommandFailed(
                f"This cluster is serving clients, but the source has not become a standby yet: "
                f"{unsettled}. {RETRY_HINT}"
            )
        self._print_line(f"Done. This cluster is the primary. {rest}")

    def _refuse_two_primaries(self) -> None:
        """Raise `CommandFailed` if the source may still be acting as a primary.

        Comparing the stores at the cutover revision would not detect later writes to the source.
        """
        try:
            state = self._fence.state()
        except SourceError:
            return
        if not state.has_stopped_at(self._status.record.revision):
            raise CommandFailed(
                "This cluster is serving clients, but the source may also be serving them. Writes to the source "
                f"were unblocked after revision {self._status.record.revision}, and the source is now at "
                f"revision {state.revision}. Stop the source immediately and keep its data, because its later "
                "writes are missing from this cluster."
            )

    def _compare_again(self, revision: int) -> proof.Comparison:
        """Compare the stores again, reconnecting if necessary.

        The source closes its connections when it becomes a standby.
        """
        for _ in range(_PROOF_RETRIES):
            try:
                return proof.compare(self._source, self._fence, self._member, revision)
            except SourceError as error:
                if error.code is not Code.UNAVAILABLE:
                    raise
            sleep(_CLOSING_SECONDS)
        return proof.compare(self._source, self._fence, self._member, revision)

    def _prove_again(self, revision: int) -> None:
        found = self._compare_again(revision)
        if found.difference:
            raise CommandFailed(
                "This cluster is serving clients, but its data differs from the source's at revision "
                f"{revision}: {found.difference}. Keep the source's data and take a snapshot of both clusters."
            )
        self._step(7, "Prove", f"{found.equal_keys:,} keys match at revision {revision}")


#: The progress message for each step.
_PROGRESS_MESSAGES: Final = {
    CutoverStep.FENCE: (3, "Hold", "all members have paused their clients (attempt {0.number})"),
    CutoverStep.DRAIN: (4, "Fence", "the source's final revision is {0.last}"),
    CutoverStep.PROMOTE: (
        5,
        "Drain",
        "the standby has caught up on all changes, including those to leases and users",
    ),
}
