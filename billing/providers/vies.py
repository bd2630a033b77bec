"""Asks the REST interface of VIES, the EU's register of VAT IDs."""

from __future__ import annotations

import json
from contextlib import suppress
from http import HTTPStatus
from typing import Any

from tenants.outbound import OutboundFailed, send

# VIES passes each question on to the member state, and some answer slowly.
_TIMEOUT_SECONDS = 30
_MAX_TEXT_LENGTH = 300
_EVIDENCE = {"reference": "requestIdentifier", "name": "name", "address": "address"}


def check_vat_id(url: str, vat_id: str, *, requester: str) -> tuple[bool, dict[str, str]]:
    """Return whether the ID is registered, and the evidence. Raises `OutboundFailed` if VIES did not decide that.

    Only a question with the requester's own ID gets a consultation number, which proves it to a tax office.
    """
    question = {
        "countryCode": vat_id[:2],
        "vatNumber": vat_id[2:],
        "requesterMemberStateCode": requester[:2],
        "requesterNumber": requester[2:],
    }
    headers = dict.fromkeys(("Content-Type", "Accept"), "application/json")
    response = send("POST", url, headers=headers, body=json.dumps(question).encode(), seconds=_TIMEOUT_SECONDS)
    with suppress(ValueError, RecursionError, LookupError, TypeError, AttributeError):
        answer = json.loads(response.body)
        # An outage can come with status 200, and even with `valid: false`.
        code = answer["errorWrappers"][0]["error"] if answer.get("errorWrappers") else answer.get("userError")
        if code not in (None, "VALID", "INVALID"):
            raise OutboundFailed(f"VIES responded with {_clean(code)}.")
        if response.status == HTTPStatus.OK and isinstance(answer["valid"], bool):
            return answer["valid"], {ours: _clean(answer.get(theirs)) for ours, theirs in _EVIDENCE.items()}
    raise OutboundFailed(f"VIES responded with status {response.status} and no result.")


def _clean(value: Any) -> str:
    """Return one printable line. A member state that discloses no names sends dashes."""
    text = "".join(filter(str.isprintable, " ".join(str(value or "").split())))
    return text.strip("-")[:_MAX_TEXT_LENGTH]
