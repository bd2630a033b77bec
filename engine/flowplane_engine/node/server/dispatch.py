"""Runs the handler of a call and sends its response."""

from __future__ import annotations

import logging
import traceback
from pathlib import Path
from typing import Any, Final

from flowplane_engine.node.server.call import Call
from flowplane_engine.node.server.frame_writer import FrameWriter
from flowplane_engine.node.server.headers import RESPONSE_HEADERS, encode_fields, encode_http_response
from flowplane_engine.node.server.http import describe_refusal, fit_response
from flowplane_engine.node.server.messages import parse_request
from flowplane_engine.node.server.trace_context import IDEMPOTENCY_KEY, TRACEPARENT
from flowplane_engine.protocol.refusals import Refused, RpcStatus

LOG = logging.getLogger(__name__)

_LOGGED_PLACES: Final = 5


async def dispatch_call(call: Call, writer: FrameWriter, limit_bytes: int) -> None:
    """Respond to a complete request and send the status. Stop early if something else ends the call.

    Raises:
        Refused: the request is invalid, or the handler raised it.
    """
    method = call.method
    if method is None:
        await _respond_http(call, writer)
        return
    request = parse_request(call.body, call.head.encoding, method.request_type, limit_bytes)
    call.body = b""
    if method.authorize_request is not None:
        method.authorize_request(call.head.authorization, request)
    # Each call has a task of its own, so no other one sees this.
    TRACEPARENT.set(call.head.traceparent)
    if call.head.idempotency_key:
        IDEMPOTENCY_KEY.set(call.head.idempotency_key)
    if method.is_streaming:
        await _send_responses(call, writer, method.handler(request))
    else:
        pending: Any
        if method.handle_with_header:
            pending = method.handle_with_header(call.head.authorization, request)
        else:
            pending = method.handler(request)
        response = await pending
        if method.take_metadata is None:
            metadata = None
        else:
            metadata = method.take_metadata(response)
        message = response.SerializeToString()
        if call.has_ended or (not metadata and writer.send_response(call, message)):
            return
        if metadata:
            writer.send_headers(call, RESPONSE_HEADERS + encode_fields(*metadata))
        await writer.send_message(call, message)
    if not call.has_ended:
        writer.send_status(call, RpcStatus.OK)


async def _send_responses(call: Call, writer: FrameWriter, responses: Any) -> None:
    try:
        async for response in responses:
            if call.has_ended:
                return
            await writer.send_message(call, response.SerializeToString())
    finally:
        # A generator that waits at a `yield` would otherwise clean up only when the garbage collector finds it.
        if hasattr(responses, "aclose"):
            await responses.aclose()


async def _respond_http(call: Call, writer: FrameWriter) -> None:
    head = call.head.http
    assert head is not None
    if call.refusal is not None:
        response = describe_refusal(call.refusal, head.target)
    else:
        assert call.responder is not None
        call.body = bytes(call.body)
        response = fit_response(call.responder, writer.budget, head, await call.responder(call.body))
    if call.has_ended:
        return
    writer.send_headers(call, encode_http_response(response))
    if response.body and head.method != "HEAD":
        await writer.send_data(call, response.body)
    writer.end_data(call)


def explain_error(error: Exception, path: str) -> tuple[RpcStatus, str]:
    """Find the status and the message that a client gets for an exception.

    The message of an unexpected exception may contain customer data, so it is neither sent nor logged. The log only
    shows its type and where it came from.
    """
    if isinstance(error, Refused) and error.rpc_status is not None:
        return error.rpc_status, error.detail
    locations = [
        f"{Path(frame.f_code.co_filename).name}:{line}" for frame, line in traceback.walk_tb(error.__traceback__)
    ]
    LOG.error("%s failed with %s at %s", path, type(error).__name__, " > ".join(locations[-_LOGGED_PLACES:]))
    return RpcStatus.INTERNAL, "The server failed on this call. See its log for details."
