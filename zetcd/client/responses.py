"""Decodes responses from a member and reassembles large responses that were sent in parts."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, cast

from zetcd.client.requests import Response
from zetcd.errors import ZetcdError, from_wire
from zetcd.messages.client import ErrorBody, GoAway, Welcome
from zetcd.messages.codec import DECODE_ERRORS, UnionDecoder, decoder_of
from zetcd.messages.kv import KeyValue, RangeResponse
from zetcd.messages.watch import WatchResponse

decode_response: Final[Callable[[bytes | memoryview], Response]] = cast(
    "Callable[[bytes | memoryview], Response]", UnionDecoder(Response).decode
)
decode_watch: Final = decoder_of(WatchResponse).decode
decode_error: Final = decoder_of(ErrorBody).decode
decode_welcome: Final = decoder_of(Welcome).decode
decode_goaway: Final = decoder_of(GoAway).decode
#: Invalid UTF-8 raises UnicodeDecodeError. Like msgspec's own errors, this is a subclass of ValueError.
DECODE_FAILURES: Final = (ValueError, *DECODE_ERRORS)


def error_in(body: memoryview) -> ZetcdError:
    """Return the error in the body of an ERR frame."""
    fields = decode_error(body)
    return from_wire(fields.number, fields.code, fields.text, fields.retry, fields.detail)


def join_parts(parts: list[KeyValue], last: Response) -> Response:
    """Combine the final part of a response with the ``parts`` that the server sent earlier."""
    if not isinstance(last, RangeResponse):
        return last
    return RangeResponse(last.header, (*parts, *last.kvs), last.more, last.count)
