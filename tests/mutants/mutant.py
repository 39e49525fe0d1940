"""Defines a mutant: an edit that injects a bug into the real code, and the check that must catch it."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path
from typing import Final

ROOT: Final = Path(__file__).parents[2]


class StaleEdit(LookupError):
    """Raised when the code that an edit replaces no longer exists or occurs more than once."""


@dataclass(frozen=True, slots=True)
class Edit:
    """A single text replacement in one file."""

    path: str
    old: str
    new: str

    def apply(self, root: Path) -> None:
        """Apply the edit to the file under ``root``.

        Raises:
            StaleEdit: ``old`` does not occur exactly once.
        """
        file = root / self.path
        text = file.read_text()
        count = text.count(self.old)
        if count != 1:
            raise StaleEdit(f"{self.path} has {count} times, not once:\n{self.old}")
        file.write_text(text.replace(self.old, self.new))


@dataclass(frozen=True, slots=True)
class Seeds:
    """Specifies that the simulator must catch the mutant within ``count`` seeds.

    Any change to the code changes what a seed does, so ``count`` must be far more than the mutant usually needs.
    """

    count: int = 150
    first: int = 1
    #: Extra simulator arguments that select the type of run.
    options: tuple[str, ...] = ()
    simulator: str = "tests.simulation"

    def command(self) -> tuple[str, ...]:
        """Return the arguments to pass to the Python interpreter."""
        seeds = ("--seed", str(self.first), "--count", str(self.count))
        return ("-m", self.simulator, *seeds, *self.options, "--until-failure")


@dataclass(frozen=True, slots=True)
class NamedTests:
    """Specifies a set of tests, at least one of which must catch the mutant.

    This is used for situations that the simulator rarely or never reaches.
    """

    names: tuple[str, ...]
    why: str

    def command(self) -> tuple[str, ...]:
        """Return the arguments to pass to the Python interpreter."""
        return ("-m", "pytest", "-x", "-q", "-p", "no:cacheprovider", *self.names)


@dataclass(frozen=True, slots=True)
class Mutant:
    """An injectable bug, modeled on a kind of mistake that has occurred in practice."""

    name: str
    #: A one-sentence description of the bug.
    story: str
    edits: tuple[Edit, ...]
    caught_by: Seeds | NamedTests = Seeds()

    def apply(self, root: Path = ROOT) -> None:
        """Inject the bug into the code under ``root``.

        Raises:
            StaleEdit: see `Edit.apply`.
        """
        for edit in self.edits:
            edit.apply(root)
