"""The public gateway protocol: its messages, and the paths of its methods.

pyzeebe describes an earlier version of the protocol. The engine copies that description, extends the copy with
`added_fields`, and builds its own classes from it. A client in the same process keeps pyzeebe's classes unchanged.
"""

from __future__ import annotations

import sys
from importlib.util import find_spec, module_from_spec, spec_from_file_location
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, cast

from google.protobuf.descriptor_pb2 import DescriptorProto, FieldDescriptorProto, FileDescriptorProto
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message_factory import GetMessageClass
from grpc_health.v1 import health_pb2 as health

from flowplane_engine.node.gateway.added_fields import ADDED_FIELDS, ADDED_MESSAGES, ADDED_METHODS, AddedField

if TYPE_CHECKING:
    from google.protobuf.descriptor import Descriptor, FileDescriptor, MethodDescriptor, ServiceDescriptor

    from flowplane_engine.node.gateway import message_types as gateway

__all__ = ["GATEWAY_SERVICE", "HEALTH_SERVICE", "gateway", "health", "path_of"]


def _load_pyzeebe_messages() -> Any:
    """Load the one file, because importing the package would also load its client and grpcio."""
    name = "pyzeebe.proto.gateway_pb2"
    if name in sys.modules:
        return sys.modules[name]
    package = find_spec("pyzeebe")
    if package is None or package.origin is None:
        raise ImportError("The gateway protocol is missing: install pyzeebe.")
    spec = spec_from_file_location(
        "flowplane_engine.node.gateway.gateway_pb2", Path(package.origin).parent / "proto/gateway_pb2.py"
    )
    assert spec is not None
    assert spec.loader is not None
    module = module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


def _build_descriptor() -> FileDescriptor:
    file = FileDescriptorProto.FromString(_load_pyzeebe_messages().DESCRIPTOR.serialized_pb)
    for name in ADDED_MESSAGES:
        file.message_type.add(name=name)
    messages = {}
    for message in file.message_type:
        messages[message.name] = message
        for nested in message.nested_type:
            messages[f"{message.name}.{nested.name}"] = nested
    for name, fields in (ADDED_FIELDS | ADDED_MESSAGES).items():
        for field in fields:
            _add_field(messages[name], field, file.package)
    (service,) = file.service
    for name in ADDED_METHODS:
        stem = f".{file.package}.{name}"
        service.method.add(name=name, input_type=f"{stem}Request", output_type=f"{stem}Response")
    # The default pool already has pyzeebe's messages under the same names.
    descriptor: FileDescriptor = DescriptorPool().AddSerializedFile(file.SerializeToString())
    return descriptor


def _add_field(message: DescriptorProto, added: AddedField, package: str) -> None:
    field = message.field.add(name=added.name, number=added.number)
    if added.type_name in ADDED_MESSAGES:
        field.type = FieldDescriptorProto.TYPE_MESSAGE
        field.type_name = f".{package}.{added.type_name}"
    else:
        field.type = FieldDescriptorProto.Type.Value(f"TYPE_{added.type_name.upper()}")
    if added.is_repeated:
        field.label = FieldDescriptorProto.LABEL_REPEATED
        return
    # This is how protoc describes an `optional` field, in which 0 or "" differs from no value.
    field.label = FieldDescriptorProto.LABEL_OPTIONAL
    field.proto3_optional = True
    field.oneof_index = len(message.oneof_decl)
    message.oneof_decl.add(name=f"_{added.name}")


def _build_class(message: Descriptor) -> type:
    """Return a class that has its nested messages as attributes, as a generated class does."""
    message_class = GetMessageClass(message)
    for nested in message.nested_types:
        setattr(message_class, nested.name, _build_class(nested))
    return message_class


_DESCRIPTOR = _build_descriptor()
if not TYPE_CHECKING:
    gateway = SimpleNamespace(
        **{name: _build_class(message) for name, message in _DESCRIPTOR.message_types_by_name.items()}
    )

GATEWAY_SERVICE: ServiceDescriptor = _DESCRIPTOR.services_by_name["Gateway"]
HEALTH_SERVICE = cast("ServiceDescriptor", health.DESCRIPTOR.services_by_name["Health"])


def path_of(method: MethodDescriptor) -> str:
    """Return the path under which clients call a method."""
    return f"/{method.containing_service.full_name}/{method.name}"
