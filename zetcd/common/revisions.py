"""Defines how far a recovery increases the revision unless it is given another amount."""

from __future__ import annotations

from typing import Final

#: About one day at 10,000 writes per second, which is more than a survivor, an archive or a standby could have missed.
#: The value must never change, because every member adds it when it applies a forced promotion.
DEFAULT_BUMP: Final = 1_000_000_000
