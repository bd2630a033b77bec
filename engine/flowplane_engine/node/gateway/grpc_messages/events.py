"""Messages and signals, and their keys."""

from __future__ import annotations

from typing import Self

from msgspec import field

from flowplane_engine.node.gateway.arguments import DEFAULT_TENANT
from flowplane_engine.node.gateway.grpc_messages.encoding import (
    GrpcMessage,
    encoded_as,
)
from flowplane_engine.node.gateway.grpc_messages.labels import decode_business_id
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
    business_id: str = ""

    def SerializeToString(self) -> bytes:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.PublishMessageRequest(
            name=self.name,
            correlationKey=self.correlation_key,
            timeToLive=self.ttl_ms,
            messageId=self.message_id,
            variables=self.variables,
            tenantId=self.tenant_id,
        )
        if self.business_id:
            buffer.businessId = self.business_id.encode()
        return buffer.SerializeToString()

    @classmethod
    def FromString(cls, content: bytes) -> Self:  # noqa: N802
        """See `GrpcMessage`."""
        buffer = gateway.PublishMessageRequest.FromString(content)
        message = cls(
            buffer.name, buffer.correlationKey, buffer.timeToLive, buffer.messageId, buffer.variables, buffer.tenantId
        )
        if buffer.businessId:
            message.business_id = decode_business_id(buffer.businessId)
        return message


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
