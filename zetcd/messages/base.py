"""Base classes for all messages. This module must not depend on any specific message type.

A message is a frozen ``msgspec`` struct encoded as a MessagePack array ``[tag, field, field, ...]``. No separate
validation step is needed, because each decoder is built for a specific union of structs and rejects anything else.

As in protobuf, tags are never reused, and new fields are added at the end with a default value. This allows older
decoders to skip unknown fields and newer decoders to fill in missing ones.
"""

from __future__ import annotations

from typing import Final

import msgspec

#: The names of fields that contain passwords, password hashes, tokens or keys. Their values must never be displayed.
SECRET_FIELDS: Final = frozenset(
    {"fence_secret", "password", "password_hash", "token", "token_key", "user_records"}
)
#: The placeholder displayed instead of a secret value.
HIDDEN: Final = "<hidden>"


class Message(msgspec.Struct, frozen=True, array_like=True, gc=False):
    """Base class for all messages sent between processes.

    Setting ``gc=False`` is safe because messages contain only scalars, bytes, tuples and other messages, and therefore
    cannot form reference cycles.
    """


class ConfidentialMessage(Message, frozen=True):
    """Base class for messages that contain `SECRET_FIELDS`.

    Secret fields are redacted from the repr so that they do not appear in tracebacks and similar output.
    """

    def __repr__(self) -> str:
        shown = (
            f"{name}={HIDDEN if name in SECRET_FIELDS else repr(getattr(self, name))}"
            for name in self.__struct_fields__
        )
        return f"{type(self).__name__}({', '.join(shown)})"
