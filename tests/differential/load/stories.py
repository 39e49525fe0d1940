"""The load test scenarios. Each is implemented by the function of the same name in ``driver``."""

from __future__ import annotations

from typing import NamedTuple


class Story(NamedTuple):
    name: str
    #: The scenario's size in CI and in `make test-load`, in units that the driver defines. CI skips the scenario if its
    #: short size is 0.
    short: int
    full: int
    members: int = 1


STORIES = (
    Story("connections", short=300, full=5_000),
    Story("small-puts", short=0, full=60_000),
    Story("large-puts", short=100, full=200),
    Story("expiring-leases", short=500, full=50_000),
    Story("rolling-restart", short=8, full=100, members=3),
    Story("watches-of-one-client", short=200, full=100_000),
    Story("watches-of-many-clients", short=600, full=100_000),
    Story("watches-in-one-stream", short=10_100, full=100_000),
    Story("watches-in-many-streams", short=2_000, full=100_000),
    Story("watchers-of-a-large-value", short=20, full=1_000),
    Story("overtaken-lists", short=600, full=10_000),
)
