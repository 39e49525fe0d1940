"""Tests that the published .proto file matches the services that the gateway provides."""

from __future__ import annotations

from google.protobuf.descriptor_pb2 import FileDescriptorProto, FileDescriptorSet
from grpc_tools import protoc

from tools import zetcdpb
from zetcd.gateway.etcd.own_services import DESCRIPTOR


def test_protoc_reads_from_the_file_what_the_gateway_serves(tmp_path):
    root, made = zetcdpb.FILE.parents[1], tmp_path / "descriptors"
    assert protoc.main(["protoc", f"-I{root}", f"-o{made}", str(zetcdpb.FILE)]) == 0
    (compiled,) = FileDescriptorSet.FromString(made.read_bytes()).file
    served = FileDescriptorProto.FromString(DESCRIPTOR.serialized_pb)
    for message in compiled.message_type:
        for field in message.field:
            # protoc sets json_name explicitly, whereas the library derives it from the field name.
            described = DESCRIPTOR.message_types_by_name[message.name].fields_by_name[field.name]
            assert field.json_name == described.json_name
            field.ClearField("json_name")
    assert compiled == served
    assert [each.name for each in served.service] == ["Health", "Standby", "Console", "Limits"]
