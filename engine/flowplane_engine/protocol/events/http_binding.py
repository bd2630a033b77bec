"""Reads the events in an HTTP request."""

from __future__ import annotations

import re
from contextlib import suppress
from http import HTTPStatus
from typing import TYPE_CHECKING
from urllib.parse import parse_qs, unquote

from flowplane_engine.protocol.events.cloudevents import Event, InvalidEvent, TooLarge, read_events
from flowplane_engine.protocol.refusals import Refused
from flowplane_engine.protocol.requests import Request, Scope
from flowplane_engine.protocol.types import Input

if TYPE_CHECKING:
    from flowplane_engine.protocol.messages import ClientRequest


def read_request(call: ClientRequest, now: int) -> list[Event]:
    """Return all events of a request, or raise `Refused`."""
    request = Request("", parse_qs(call.target.partition("?")[2], keep_blank_values=True), call.body, call.scopes)
    if not request.may(Scope.WRITE):
        request.require(Scope.PUBLISH if request.may(Scope.CREDENTIAL) else Scope.WRITE)
    if request.parameters:
        request.read_query(Input)
    attributes = {name: _decode_header(name, value) for name, value in call.event_headers or ()}
    try:
        return read_events(call.body, call.content_type, attributes, now)
    except TooLarge as error:
        raise Refused(f"{error} Nothing was stored.", HTTPStatus.REQUEST_ENTITY_TOO_LARGE, "TOO_LARGE") from None
    except InvalidEvent as error:
        if call.event_headers is None:
            # The event may be in headers that were dropped, and a sender would not repeat it after a 400.
            detail = "The request came through a node of an earlier release. Send it again when the upgrade is done."
            raise Refused(detail, HTTPStatus.SERVICE_UNAVAILABLE, "UNAVAILABLE") from None
        raise Refused(f"{error} Nothing was stored.") from None


def _decode_header(name: str, value: str) -> str:
    # The HTTP binding asks for percent-encoding, but curl sends UTF-8 as it is typed, and some libraries Latin-1.
    with suppress(UnicodeError):
        value = value.encode("latin-1").decode()
    if quoted := re.fullmatch(r'"(.*)"', value):
        value = re.sub(r"\\(.)", r"\1", quoted[1])
    try:
        return unquote(value, errors="strict")
    except UnicodeError:
        raise Refused(f"The header ce-{name[:100]} is not percent-encoded UTF-8. Write a % as %25.") from None
