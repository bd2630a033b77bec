"""Takes a probe's result to the next page. It may name a topic, and Django's `messages` may reach the database."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from django.core import signing
from django.shortcuts import redirect

if TYPE_CHECKING:
    from django.http import HttpResponse

    from console.workflows.page import Json, ViewPage

_COOKIE = "flowplane_probe"
_SECONDS = 120


def redirect_with_probe(page: ViewPage, path: str, setting: Json) -> HttpResponse:
    """Redirect to a list after a setting was saved."""
    response = redirect(path)
    if probe := setting.get("probe"):
        value, is_secure = signing.dumps(probe, salt=_COOKIE + path), page.request.is_secure()
        response.set_cookie(_COOKIE, value, _SECONDS, path=path, secure=is_secure, httponly=True, samesite="Lax")
    return response


def render_with_probe(page: ViewPage, template: str, context: Json) -> HttpResponse:
    """Render a list, which shows the result once."""
    path, probe = page.request.path, None
    with suppress(signing.BadSignature, KeyError):
        probe = signing.loads(page.request.COOKIES[_COOKIE], salt=_COOKIE + path, max_age=_SECONDS)
    response = page.render(template, context | {"probe": probe})
    if probe and not page.is_refresh:
        response.delete_cookie(_COOKIE, path)
    return response
