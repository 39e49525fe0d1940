"""Client connection states and retry delays."""

from __future__ import annotations

from enum import IntEnum
from random import Random
from typing import Final, NamedTuple

from zetcd import __version__
from zetcd.errors import NotConnected, RetryClass
from zetcd.messages.client import ClientHello, ErrorBody, FrameType, GoAway, pack_frame
from zetcd.messages.codec import encode

#: The maximum number of frames to read per event loop iteration, so that timers and the application are not starved.
RECEIVE_FRAMES_MAX: Final = 2_000
#: When a member shuts down, its clients spread their reconnection attempts over this interval.
_GOAWAY_SPREAD_SECONDS: Final = 0.1
#: The maximum time that a member can instruct its clients to wait before reconnecting.
_RECONNECT_DELAY_SECONDS_MAX: Final = 10.0
#: The maximum time reserved at the end of a write's timeout for receiving the response to the final attempt.
_RESPONSE_SECONDS_MAX: Final = 0.5
#: The feature in a HELLO that only asks for the cluster id. Over the etcd API, other HELLOs log in.
GREETING: Final = "greeting"


class SessionState(IntEnum):
    """The state of a session; see `zetcd.client.session`."""

    IDLE = 0
    CONNECTING = 1
    READY = 2
    PAUSED = 3
    CLOSED = 4
    #: Connected, but requests are held back until an auth token is received.
    LOGGING_IN = 5


class Connection(NamedTuple):
    """Identifies the connection that the session wants to use.

    A new socket must be opened whenever the connection number changes.
    """

    number: int
    endpoint: str


def hello_frame(client: str, features: tuple[str, ...] = (), token: str = "") -> bytes:
    """Return the frame that opens a session for the program named ``client``."""
    hello = ClientHello(features=features, client=f"{client}/{__version__}", token=token)
    return pack_frame(FrameType.HELLO, 0, encode(hello))


def backoff_delay(rng: Random, first: float, longest: float, attempts: int) -> float:
    """Return an exponential backoff delay. The delay doubles with each attempt, and half of it is jitter."""
    pause = min(first * 2.0 ** min(attempts, 30), longest)
    return pause * (0.5 + 0.5 * rng.random())


def response_margin_seconds(timeout: float) -> float:
    """Return how many seconds before its deadline a write should stop being retried.

    A retry just before the deadline would probably time out, turning a definite failure into an unknown outcome.
    """
    return min(timeout / 4, _RESPONSE_SECONDS_MAX)


def pause_after_goaway(rng: Random, goaway: GoAway, *, has_several: bool) -> float:
    """Return how long to wait before reconnecting after a GOAWAY."""
    # Add jitter so that clients do not all connect to the next member at once when their member shuts down.
    if has_several:
        return _GOAWAY_SPREAD_SECONDS * rng.random()
    asked = min(max(goaway.reconnect_after_ms / 1000, 0), _RECONNECT_DELAY_SECONDS_MAX)
    return asked * (1 + rng.random())


def not_connected(detail: str) -> bytes:
    """Return an error frame that tells the session not to retry this endpoint, with ``detail`` as the reason."""
    error = NotConnected
    body = ErrorBody(error.number, error.code, error.text, RetryClass.NEVER, detail)
    return pack_frame(FrameType.ERR, 0, encode(body))
