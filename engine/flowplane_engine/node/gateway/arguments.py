"""Validation of client input. Anything that passes can be stored and read back."""

from __future__ import annotations

from contextlib import suppress
from typing import Any

import msgspec

from flowplane_engine.languages.bpmn.dialects import DialectChoice
from flowplane_engine.languages.bpmn.reading.activities import MAX_BUSINESS_ID_LENGTH
from flowplane_engine.languages.feel import EvaluationError, decode_json
from flowplane_engine.protocol.refusals import Refused, RpcStatus
from flowplane_engine.support.nesting import MAX_VARIABLE_DEPTH, TOO_DEEP, is_too_deep

# The protocol has tenants, an engine belongs to one organization. This is the id that clients know for "no tenants".
DEFAULT_TENANT = "<default>"
NO_VARIABLES = b"{}"
# About 3,000 years, which still gives a valid time when added to the current one.
MAX_DURATION_MS = 10**14

_decode_object = msgspec.json.Decoder(dict[str, Any]).decode


def read_variables(text: str) -> bytes:
    """Return variables as they are stored. Clients send nothing, or `null`, when they have none.

    Raises:
        Refused: INVALID_ARGUMENT, with what is wrong.
    """
    if text in ("", "{}", "null"):
        return NO_VARIABLES
    content = text.encode()
    try:
        values = _decode_variables(content)
    except RecursionError:
        raise _too_deep() from None
    except msgspec.ValidationError as error:
        if "Expected `object`" in str(error):
            raise invalid_argument('The variables must be a JSON object, such as {"name": "value"}.') from None
        advice = "Send a number of that size as a text, or leave its variable out."
        raise invalid_argument(f"The variables hold a value that cannot be stored: {error}. {advice}") from None
    except msgspec.DecodeError as malformed:
        raise invalid_argument(f"The variables are not valid JSON: {_explain(malformed, text)}.") from None
    # This also counts brackets inside strings, so the check below decides.
    if content.count(b"{") + content.count(b"[") > MAX_VARIABLE_DEPTH and is_too_deep(values):
        raise _too_deep()
    return content


def _decode_variables(content: bytes) -> dict[str, Any]:
    try:
        return _decode_object(content)
    except msgspec.ValidationError:
        # FEEL computes numbers that no float can hold, and a worker must be able to send them back.
        with suppress(EvaluationError):
            if isinstance(values := decode_json(content), dict):
                return values
        raise


def _explain(error: msgspec.DecodeError, text: str) -> str:
    reason = str(error).removeprefix("JSON is malformed: ")
    if reason != "Input data was truncated":
        return reason
    # The decoder says the same of an emoji that a program has cut in half.
    if "\\u" in text:
        return "they end too early, or half of a character is missing"
    return "they end too early"


def _too_deep() -> Refused:
    return invalid_argument(TOO_DEEP)


def check_business_id(business_id: str) -> str:
    """Return the business id of a message or of a late assignment. Raises `Refused`."""
    if not business_id.strip() or len(business_id) > MAX_BUSINESS_ID_LENGTH:
        raise invalid_argument(f"A businessId needs 1 to {MAX_BUSINESS_ID_LENGTH} characters, and not only spaces.")
    return business_id


def check_tenant(tenant_id: str, status: RpcStatus = RpcStatus.INVALID_ARGUMENT) -> None:
    """Reject any tenant id but the default, because the engine has no tenants."""
    if tenant_id not in ("", DEFAULT_TENANT):
        raise Refused(
            f"This engine has no tenants: leave the tenant id out, or give {DEFAULT_TENANT}, not {tenant_id!r}.", status
        )


def read_dialect(name: bytes) -> DialectChoice:
    """Return which files of a deployment are read as Camunda 7. Raises `Refused`."""
    try:
        return DialectChoice(name.decode())
    except ValueError:
        raise invalid_argument('The dialect must be "detect" or "camunda7", or be left out.') from None


def limit_duration(milliseconds: int) -> int:
    """Return a duration that is short enough to be added to a time."""
    return min(milliseconds, MAX_DURATION_MS)


def invalid_argument(message: str) -> Refused:
    """Return the error for a request that can never succeed as it is."""
    return Refused(message, RpcStatus.INVALID_ARGUMENT)
