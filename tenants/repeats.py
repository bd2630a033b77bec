"""A form that is sent twice acts once. A second credit note would move money, and a second secret would be unknown."""

from __future__ import annotations

from collections.abc import Callable

from django.contrib import messages
from django.http import HttpRequest, HttpResponseBase, HttpResponseRedirect

from tenants import idempotency
from tenants.actor import Actor

# Each page has another value, so a person can repeat an action on purpose.
SUBMISSION_FIELD = "_submission"


def respond_once[Response: HttpResponseBase](
    request: HttpRequest,
    actor: Actor,
    respond: Callable[[], Response],
    *,
    notice: str = "This form was sent twice. Only the first time counts.",
) -> Response | HttpResponseRedirect:
    """Respond, unless this form has already succeeded. A success has a `Location`, to which a repeat leads."""
    if SUBMISSION_FIELD not in request.POST:
        return respond()
    fields = {name: values for name, values in request.POST.lists() if name != "csrfmiddlewaretoken"}
    key = idempotency.fingerprint("POST", request.path, fields)
    reservation = idempotency.begin(actor=actor, key=key, fingerprint=key)
    if isinstance(reservation, idempotency.StoredResponse):
        messages.info(request, notice)
        return HttpResponseRedirect(reservation.headers["Location"])
    response = respond()
    if response.has_header("Location"):
        location = {"Location": response["Location"]}
        idempotency.finish(reservation, idempotency.StoredResponse(response.status_code, "", location))
    else:
        idempotency.release(reservation)
    return response
