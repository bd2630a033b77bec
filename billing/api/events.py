"""The public route to which Stripe sends its events."""

from __future__ import annotations

from django.http import HttpRequest, HttpResponse, JsonResponse
from django.views.decorators.csrf import csrf_exempt
from django.views.decorators.http import require_POST

from billing.services.collecting.collection import receive_event
from common.errors import ControlPlaneError
from tenants.db_time import database_now


@csrf_exempt
@require_POST
def stripe_event(request: HttpRequest) -> HttpResponse:
    """Accept a signed event. Stripe shows a refusal to the operator, and sends that event again."""
    try:
        receive_event(body=request.body, signature=request.headers.get("Stripe-Signature", ""), now=database_now())
    except ControlPlaneError as error:
        return JsonResponse({"code": error.code, "detail": error.message}, status=error.http_status)
    return HttpResponse(status=204)
