"""Sends a browser to one of Stripe's pages."""

from __future__ import annotations

from collections.abc import Callable

from django.conf import settings
from django.contrib import messages
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect, render

from billing.errors import ProviderUnavailable
from common.errors import Conflict


class _AfterCommit(HttpResponse):
    """Stands in for a response that takes long to make. Django calls `render` after the request's transaction."""

    def __init__(self, respond: Callable[[], HttpResponse]) -> None:
        super().__init__()
        self.render = respond


def forward_to_stripe(request: HttpRequest, start: Callable[..., str], error_page: str, **paths: str) -> HttpResponse:
    """Lead to the address that `start` returns. It gets the `paths`, to which Stripe returns, as full addresses."""

    def respond() -> HttpResponse:
        try:
            url = start(**{name: f"{settings.PUBLIC_URL}{path}" for name, path in paths.items()})
        except (Conflict, ProviderUnavailable) as error:
            messages.error(request, error.message)
            return redirect(error_page)
        # Browsers apply the policy's `form-action` to a redirect too, and Stripe's page may have a custom domain.
        response = render(request, "console/billing/to_stripe.html", {"url": url})
        response.headers["Refresh"] = f"0; url={url}"
        response.headers["Cache-Control"] = "no-store"
        return response

    return _AfterCommit(respond)
