"""The gRPC statuses for a node's errors."""

from __future__ import annotations

from flowplane_engine.core.paging.page_rows import PagesFailed
from flowplane_engine.core.rejections import CommandRejected, RejectionCode
from flowplane_engine.node.errors import CommandFailed, Overloaded, ShortOfRoom, StateUnreadable, Unavailable
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.support.refused_clients import REFUSED_CLIENTS
from flowplane_shared.client_limits import ClientLimit

# Part of the protocol: clients retry UNAVAILABLE and RESOURCE_EXHAUSTED, but no other.
REJECTION_STATUSES = {
    RejectionCode.NOT_FOUND: RpcStatus.NOT_FOUND,
    RejectionCode.INVALID_ARGUMENT: RpcStatus.INVALID_ARGUMENT,
    RejectionCode.INVALID_STATE: RpcStatus.FAILED_PRECONDITION,
    RejectionCode.ALREADY_EXISTS: RpcStatus.ALREADY_EXISTS,
    RejectionCode.NO_ROOM: RpcStatus.RESOURCE_EXHAUSTED,
}
NODE_ERRORS = (CommandRejected, Unavailable, Overloaded, CommandFailed, PagesFailed)


def to_rpc_error(error: Exception) -> Refused:
    """Return the status and message for one of `NODE_ERRORS`."""
    match error:
        case CommandRejected():
            return Refused(error.message, REJECTION_STATUSES[error.code])
        case Unavailable():
            return Refused(error.reason, RpcStatus.UNAVAILABLE)
        case PagesFailed():
            return to_rpc_error(StateUnreadable())
        case Overloaded():
            # A shortage is in the node's status already.
            if not isinstance(error, ShortOfRoom):
                REFUSED_CLIENTS.note(ClientLimit.QUEUES)
            return Refused(error.reason, RpcStatus.RESOURCE_EXHAUSTED)
        case _:
            return Refused(str(error), RpcStatus.INTERNAL)
