"""Tests that the commands suggested by `zetcdctl status` target the same cluster that it queried."""

from zetcd.commands.zetcdctl.status import with_program
from zetcd.health import Finding, Severity, Step, unknown_verdict

STEPS = (
    Step("Discard the history:", "zetcdctl compaction --physical current"),
    Step("Delete what nobody needs (zetcdctl del --prefix PREFIX)."),
    Step("On its machine:", "zetcd status"),
    Step("In its pod:", "kubectl exec main-0 -- zetcdctl status"),
)
VERDICT = unknown_verdict("Summary.", [Finding("alarm-nospace", Severity.CRITICAL, "Full.", STEPS)])


def test_only_commands_of_zetcdctl_repeat_the_flags():
    (finding,) = with_program(VERDICT, "zetcdctl --endpoints=b:2382 --user=root").findings
    program = "zetcdctl --endpoints=b:2382 --user=root"
    assert finding.steps == (
        Step("Discard the history:", f"{program} compaction --physical current"),
        Step(f"Delete what nobody needs ({program} del --prefix PREFIX)."),
        *STEPS[2:],
    )


def test_without_flags_the_verdict_stays():
    assert with_program(VERDICT, "zetcdctl") == VERDICT
