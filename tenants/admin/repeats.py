"""A confirmation that is sent twice acts once. A second credit note or transfer would move money."""

from __future__ import annotations

from collections.abc import Callable

from django.contrib import messages
from django.http import HttpRequest, HttpResponseBase
from django.shortcuts import redirect

from tenants import idempotency
from tenants.auth.operators import operator_of

# Each confirmation page has another value, so an operator can repeat an action on purpose.
SUBMISSION_FIELD = "_submission"


def respond_once(request: HttpRequest, respond: Callable[[], HttpResponseBase]) -> HttpResponseBase:
    """Respond, unless this form has already succeeded with the same values. A success has a `Location`."""
    if SUBMISSION_FIELD not in request.POST:
        return respond()
    key = idempotency.fingerprint("POST", request.path, dict(request.POST.lists()))
    reservation = idempotency.begin(actor=operator_of(request), key=key, fingerprint=key)
    if isinstance(reservation, idempotency.StoredResponse):
        messages.info(request, "This form was sent twice. Only the first time counts.")
        return redirect(reservation.headers["Location"])
    response = respond()
    if response.has_header("Location"):
        location = {"Location": response["Location"]}
        idempotency.finish(reservation, idempotency.StoredResponse(response.status_code, "", location))
    else:
        idempotency.release(reservation)
    return response
