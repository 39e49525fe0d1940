"""Checks that every command mentioned in a message, the console or the documentation is tested.

The commands are run against the production setup described in the manual.
"""

from __future__ import annotations

import re
from pathlib import Path

from tests.manual.blocks import DOCS, chapters, page_chapters, runbook_chapters, standby_chapters
from tests.manual.commands import commands_in, texts_of

ROOT = Path(__file__).parents[2]
#: Commands and flags that do not apply to the production setup, mapped to the test that runs them instead.
ELSEWHERE = {
    "zetcd bench": "tests/integration/test_zetcd_bench.py",
    "zetcd local": "tests/manual/test_tutorial.py",
    "zetcd status --dir": "tests/unit/commands/test_local.py",
    "zetcd operator": "tests/kubernetes/operator/managed.py",
    "zetcd etcd --config-file": "tests/integration/launcher/test_one_member.py",
    "zetcd etcd --data-dir": "tests/integration/launcher/test_container.py",
    "zetcd recover": "tests/manual/test_recovery.py",
    "zetcd readdress": "tests/manual/test_recovery.py",
    "zetcdctl role delete": "tests/differential/test_commands.py",
    "zetcdutl force-new-cluster": "tests/manual/test_setup.py",
    "zetcdutl import": "tests/unit/commands/zetcdutl/test_import.py",
    "zetcdutl restore": "tests/unit/commands/backup/test_commands.py",
    "zetcdutl dismiss-history": "tests/integration/test_histories.py",
}


def typed():
    """Return the commands used in the manual's code blocks, in its systemd units, and in tests/manual."""
    setup = chapters((DOCS / "setup.md").read_text())
    pages = [*setup.values(), *runbook_chapters().values(), *standby_chapters().values()]
    for page in ("by-hand.md", "own-authority.md", "standby.md", "backups.md"):
        pages += page_chapters(page).values()
    texts = [block.script for blocks in pages for block in blocks]
    scripts = [*ROOT.glob("tests/manual/on_call*.sh"), ROOT / "deploy/zetcd-backup"]
    texts += [each.read_text() for each in (*scripts, *ROOT.glob("deploy/*.service"))]
    texts += texts_of(ROOT / "tests/manual/runbooks.py")
    return commands_in(re.sub(r"(?m)(^| )#.*", "", "\n".join(texts)))


def test_a_command_is_found_with_its_own_flags():
    text = "zetcd is down. Type `zetcdctl --user root member add a --learner`, not --peer-urls."
    assert commands_in(text) == {"zetcdctl member add", "zetcdctl member add --learner"}


def test_every_command_that_is_named_is_run():
    sources = [each for end in ("py", "js", "html") for each in ROOT.glob(f"zetcd/**/*.{end}")]
    sources += [*ROOT.glob("charts/*/templates/NOTES.txt"), ROOT / "README.md", *DOCS.glob("*.md")]
    sources += [
        *DOCS.glob("coding/*.md"),
        *DOCS.glob("reference/*.md"),
        DOCS / "internals/testing.md",
    ]
    # This page lists every command of zetcdctl, instead of recommending any.
    sources.remove(DOCS / "reference/zetcdctl-commands.md")
    run = typed()
    missing = {
        command: str(source.relative_to(ROOT))
        for source in sources
        for text in texts_of(source)
        for command in commands_in(text) - run
        if not command.startswith(tuple(ELSEWHERE))
    }
    assert not missing, f"add these to tests/manual/on_call.sh: {missing}"


def test_the_other_tests_run_their_commands():
    for command, test in ELSEWHERE.items():
        assert command.split()[-1] in (ROOT / test).read_text(), command
