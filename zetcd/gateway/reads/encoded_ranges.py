"""A range whose keys are encoded as they are read, for recipients that only pass them on."""

from __future__ import annotations

from zetcd.messages.kv import RangeResponse


class EncodedRange(RangeResponse, frozen=True):
    """A response, or a part of one, that has ``encoded_kvs`` instead of ``kvs``. It never leaves its gateway."""

    #: One for each key, as `GatewayOptions.encode_key` has written it.
    encoded_kvs: tuple[bytes, ...] = ()
