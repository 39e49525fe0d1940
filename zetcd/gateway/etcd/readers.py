"""Parses requests with the protobuf library and copies them into zetcd structs, matching fields by number.

Malformed input is reported with the protobuf library's own errors. For speed, key-value requests have handwritten
parsers in `requests`. The few other requests that need more than a plain copy are handled below.
"""

from __future__ import annotations

from base64 import b64decode
from collections.abc import Callable, Iterable, Mapping
from enum import IntEnum
from functools import cache, partial
from typing import Final, cast

from google.protobuf.descriptor import Descriptor
from google.protobuf.message import Message as ProtoMessage
from google.protobuf.message_factory import GetMessageClass

from zetcd.api.calls import CALLS, CallSpec
from zetcd.api.fields import Field, fields_of, is_message
from zetcd.errors import InvalidArgument, UnknownMethod
from zetcd.gateway.etcd import requests
from zetcd.gateway.etcd.methods import DESCRIPTORS
from zetcd.gateway.etcd.proto import rpc_pb2 as pb
from zetcd.messages.auth import UserAddRequest, UserChangePasswordRequest
from zetcd.messages.base import Message
from zetcd.messages.cluster import DowngradeAction, DowngradeRequest, HealthRequest
from zetcd.messages.kv import DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest

#: A function that parses a serialized request. It may raise `DecodeError` or `ZetcdError`.
Read = Callable[[bytes], Message]


def reader[P: ProtoMessage](kind: type[P], translate: Callable[[P], Message]) -> Read:
    """Return a function that parses a protobuf message of type ``kind`` into a zetcd request."""
    parse = kind.FromString
    return lambda data: translate(parse(data))


def _copy_fields(kind: type[Message], message: ProtoMessage) -> Message:
    """Copy a protobuf message into a zetcd struct. Fields with no protobuf counterpart keep their defaults."""
    values = {
        field.name: convert(getattr(message, name))
        for field, name, convert in _conversions(kind, message.DESCRIPTOR)
        if not field.is_optional or message.HasField(name)
    }
    return kind(**values)


@cache
def _conversions(
    kind: type[Message], descriptor: Descriptor
) -> list[tuple[Field, str, Callable[..., object]]]:
    """Return the fields to copy, each with its protobuf name and conversion function."""
    conversions = []
    for field in fields_of(kind):
        if field.number:
            name = descriptor.fields_by_number[field.number].name
            convert = _conversion(field.hint, name)
            conversions.append(
                (field, name, partial(_each, convert) if field.is_repeated else convert)
            )
    return conversions


def _conversion(hint: object, name: str) -> Callable[..., object]:
    if is_message(hint):
        return partial(_copy_fields, hint)
    if isinstance(hint, type) and issubclass(hint, IntEnum):
        return partial(requests.enum_member, {int(each): each for each in hint}, name)
    return cast(type, hint)


def _each(convert: Callable[..., object], values: Iterable[object]) -> tuple[object, ...]:
    return tuple(map(convert, values))


def _user_add(message: pb.AuthUserAddRequest) -> UserAddRequest:
    """Convert a UserAdd request, dropping any client-supplied hash.

    If ``no_password`` is set, drop the password too.
    """
    if message.options.no_password:
        return UserAddRequest(message.name, no_password=True)
    return UserAddRequest(message.name, message.password)


def _change_password(message: pb.AuthUserChangePasswordRequest) -> UserChangePasswordRequest:
    """Convert a ChangePassword request. The supplied hash is used only if the password is empty."""
    if message.password:
        return UserChangePasswordRequest(message.name, message.password)
    try:
        password_hash = b64decode(message.hashedPassword, validate=True)
    except ValueError:
        raise InvalidArgument("hashedPassword is not valid base64") from None
    return UserChangePasswordRequest(message.name, password_hash=password_hash)


def _downgrade(message: pb.DowngradeRequest) -> Message:
    """Convert a Downgrade request, and raise etcd's error if the action is unknown."""
    if not 0 <= message.action < len(DowngradeAction):
        raise UnknownMethod
    return _copy_fields(DowngradeRequest, message)


_CUSTOM_READERS: Final[Mapping[type[Message], Read]] = {
    RangeRequest: requests.read_range,
    PutRequest: requests.read_put,
    DeleteRangeRequest: requests.read_delete_range,
    TxnRequest: requests.read_txn,
    UserAddRequest: reader(pb.AuthUserAddRequest, _user_add),
    UserChangePasswordRequest: reader(pb.AuthUserChangePasswordRequest, _change_password),
    DowngradeRequest: reader(pb.DowngradeRequest, _downgrade),
    # The body is ignored, because a health probe may send anything.
    HealthRequest: lambda _data: HealthRequest(),
}


def _reader_of(row: CallSpec) -> Read:
    parsed = GetMessageClass(DESCRIPTORS[row.grpc_path].input_type)
    return _CUSTOM_READERS.get(row.request) or reader(parsed, partial(_copy_fields, row.request))


#: Maps each gRPC method path to the parser for its request.
READERS: Final[Mapping[str, Read]] = {
    row.grpc_path: _reader_of(row) for row in CALLS.values() if row.grpc_path
}
