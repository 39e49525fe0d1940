"""How long an actor rests between the slices of long work.

A thread that waits for a core makes others wait too, and those serve clients. So long work rests on a crowded
machine. It runs at full speed where a core is free.
"""

from __future__ import annotations

from typing import Final

from zetcd.runtime.clock import Clock

#: The longest rest, in slices. Long work always continues.
REST_MAX: Final = 39.0
#: A thread that waits for this share of the time that it works gets the longest rest.
_CROWDED_SHARE: Final = 0.4
#: Seconds of work between two checks of the waits.
_CHECK_SECONDS: Final = 0.01


class Crowding:
    """How much this thread has waited for a core lately."""

    def __init__(self, clock: Clock) -> None:
        """Begin without rest."""
        self._clock = clock
        self._worked = clock.worked()
        self._waited = clock.waited()
        self._rest = 0.0

    def rest(self) -> float:
        """Return the seconds of rest for each second of work."""
        worked = self._clock.worked()
        if worked >= self._worked + _CHECK_SECONDS:
            waited = max(self._waited, self._clock.waited())
            share = (waited - self._waited) / (worked - self._worked)
            self._worked, self._waited = worked, waited
            # The rest itself makes the waits shorter, so it ends slowly.
            self._rest = max(self._rest / 2, REST_MAX * min(1.0, share / _CROWDED_SHARE))
        return self._rest
