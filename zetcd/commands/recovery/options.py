"""The options that every restore and every forced cluster accepts."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

import click

from zetcd.commands.flag_commands import GoRange
from zetcd.common.revisions import Recovery
from zetcd.errors import InvalidArgument

_BUMP: Final = click.option(
    "--bump-revision",
    type=GoRange(0, 2**62),
    help="Add this amount to the revision. By default, a recovery chooses a revision that no client has seen. Either "
    "way, the history is compacted and the leases expire. For a planned move, pass 0 to keep all three.",
)
ABOVE_OPTION: Final = click.option(
    "--above-revision",
    type=GoRange(0, 2**62),
    default=0,
    help="Start above this revision, even if the clock is wrong.",
)

OLD_LEASES_OPTION: Final = click.option(
    "--accept-old-leases",
    is_flag=True,
    help="Proceed even if the disk has no room to end the old leases, so that clients can still renew them.",
)


def recovery_options[Decorated: Callable[..., object] | click.Command](
    command: Decorated,
) -> Decorated:
    """Add the options whose values `recovery_from` takes."""
    return _BUMP(ABOVE_OPTION(command))


def recovery_from(bump: int | None, above: int, *, accepts_old_leases: bool = False) -> Recovery:
    """Return what the options ask for.

    Raises:
        InvalidArgument: the options contradict each other.
    """
    if bump == 0 and above:
        raise InvalidArgument(
            "--bump-revision 0 keeps the revision, but --above-revision raises it; pass only one of them"
        )
    return Recovery(bump, above, accepts_old_leases)
