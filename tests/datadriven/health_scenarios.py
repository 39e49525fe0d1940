"""Lists the health scenarios and runs their commands."""

from __future__ import annotations

from pathlib import Path

from tests.datadriven.health_text import NOW, described, view_of
from zetcd.health import assess
from zetcd.health.replacement import ReplaceRequest, next_step
from zetcd.health.verdict.text import verdict_text

SCENARIOS = sorted((Path(__file__).parents[1] / "testdata" / "health").glob("*.txt"))


def handle(command):
    lines = described(command.body)
    view = view_of(lines)
    verdict = assess(view, NOW)
    if command.verb == "replace":
        urls = tuple(filter(None, command.options.get("urls", "").split(",")))
        order = ReplaceRequest(command.words[0], urls, "running" in command.words)
        removed = [each.member() for each in lines if each.has("removed")]
        action, member, text = next_step(order, verdict, view.members, removed)
        about = f" {member.id:x} {member.name} {','.join(member.peer_urls)}" if member.name else ""
        return f"{action.value}{about}\n{text}"
    parts = verdict_text(verdict).split("\n\n")
    if command.verb == "judge":
        del parts[1]
    head = f"{verdict.status} writes={verdict.writes} tolerated={verdict.failures_tolerated}"
    return "\n".join([head, *parts])
