"""The public gateway protocol: its messages, and the paths of its methods.

The generated classes come with pyzeebe. They are loaded from their file: to import that package would start its client,
and grpcio with it, which an engine has no use for.
"""

from __future__ import annotations

import sys
from importlib.util import find_spec, module_from_spec, spec_from_file_location
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from grpc_health.v1 import health_pb2 as health

if TYPE_CHECKING:
    from google.protobuf.descriptor import MethodDescriptor, ServiceDescriptor
    from pyzeebe.proto import gateway_pb2 as gateway

__all__ = ["GATEWAY_SERVICE", "HEALTH_SERVICE", "gateway", "health", "path_of"]


def _load_gateway() -> Any:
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


if not TYPE_CHECKING:
    gateway = _load_gateway()

GATEWAY_SERVICE: ServiceDescriptor = gateway.DESCRIPTOR.services_by_name["Gateway"]
HEALTH_SERVICE = cast("ServiceDescriptor", health.DESCRIPTOR.services_by_name["Health"])


def path_of(method: MethodDescriptor) -> str:
    """Return the path under which clients call a method."""
    return f"/{method.containing_service.full_name}/{method.name}"
