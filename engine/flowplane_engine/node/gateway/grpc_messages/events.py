"""Messages and signals, and their keys."""

from __future__ import annotations

from msgspec import field

from flowplane_engine.node.gateway.arguments import DEFAULT_TENANT
from flowplane_engine.node.gateway.grpc_messages.encoding import (
    GrpcMessage,
    encoded_as,
)
from flowplane_engine.node.gateway.protocol import gateway


@encoded_as(gateway.PublishMessageRequest)
class MessagePublication(GrpcMessage):
    """Publishes a message."""

    name: str = ""
    correlation_key: str = ""
    ttl_ms: int = field(default=0, name="timeToLive")
    message_id: str = ""
    variables: str = ""
    tenant_id: str = ""
    business_id: str = field(default="", name="messageBusinessId")


@encoded_as(gateway.PublishMessageResponse)
class PublishedMessage(GrpcMessage):
    """The key of a message."""

    key: int
    tenant_id: str = DEFAULT_TENANT


@encoded_as(gateway.BroadcastSignalRequest)
class Signal(GrpcMessage):
    """Broadcasts a signal."""

    name: str = field(name="signalName")
    variables: str = ""
    tenant_id: str = ""


@encoded_as(gateway.BroadcastSignalResponse)
class SentSignal(GrpcMessage):
    """The key of a signal."""

    key: int
    tenant_id: str = DEFAULT_TENANT
