"""The reader's own endpoint that decodes a cluster's variables. Only the browser calls it.

The address is in a signed cookie for one user and one cluster, and only this form sets it. Whoever could set it in
another way would be sent the variables.
"""

from __future__ import annotations

import re
from datetime import timedelta
from typing import Any
from urllib.parse import urlsplit

from django import forms
from django.conf import settings
from django.http import HttpResponse
from django.http.request import split_domain_port
from django.shortcuts import redirect
from django.views.decorators.http import require_http_methods

from console.views.common import status_of
from console.workflows.page import ViewPage, read_key, view_page
from tenants.roles import Permission

_COOKIE = "decoder"
_COOKIE_AGE = timedelta(days=365)
_LOOPBACK_HOSTS = ("localhost", "127.0.0.1")
# The origin becomes part of the content security policy, where other characters have a meaning.
_HOST = re.compile(r"[a-z0-9-]+(\.[a-z0-9-]+)*")
_NOT_AN_ADDRESS = "Enter an address such as https://codec.example.com/decode, without a user name or a password."


class DecoderForm(forms.Form):
    """The endpoint's address. An empty one removes it."""

    endpoint = forms.CharField(
        required=False,
        max_length=500,
        help_text="Leave it empty to use none.",
        widget=forms.TextInput({"autocomplete": "off", "spellcheck": "false", "inputmode": "url"}),
    )

    def __init__(self, *args: Any, own_host: str, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self._own_host = own_host

    def clean_endpoint(self) -> str:
        """Return the address with its scheme, and with its host as a browser spells it."""
        text: str = self.cleaned_data["endpoint"]
        if not text:
            return ""
        try:
            parts = urlsplit(text if "://" in text else f"//{text}")
            host, port = (parts.hostname or "").encode("idna").decode(), parts.port
        except ValueError:
            raise forms.ValidationError(_NOT_AN_ADDRESS) from None
        if not _HOST.fullmatch(host) or "@" in parts.netloc:
            raise forms.ValidationError(_NOT_AN_ADDRESS)
        schemes = ("http", "https") if host in _LOOPBACK_HOSTS else ("https",)
        if parts.scheme and parts.scheme not in schemes:
            raise forms.ValidationError("The address must start with https://, unless it is on your own machine.")
        if host == self._own_host:
            raise forms.ValidationError("This is Flowplane’s own host, which gets your session’s cookie. Use another.")
        netloc = f"{host}:{port}" if port else host
        return parts._replace(scheme=parts.scheme or schemes[0], netloc=netloc, fragment="").geturl()


@require_http_methods(["GET", "POST"])
@view_page(Permission.VARIABLES_READ)
def decoder(page: ViewPage) -> HttpResponse:
    """Set or remove the endpoint, and go back to the `instance` that the address names."""
    request, key = page.request, page.request.GET.get("instance")
    back_url = page.url("instance", read_key(key)) if key else page.url("instances")
    form = DecoderForm(
        request.POST if request.method == "POST" else None,
        initial={"endpoint": endpoint_of(page)},
        own_host=split_domain_port(request.get_host())[0],
    )
    if not form.is_valid():
        return page.render("decoder", {"form": form, "back_url": back_url}, status_of(form))
    response = redirect(back_url)
    response.set_signed_cookie(
        _COOKIE,
        form.cleaned_data["endpoint"],
        salt=_salt(page),
        max_age=_COOKIE_AGE,
        path=page.url("decoder").removesuffix("decoder"),
        secure=settings.SESSION_COOKIE_SECURE,
        httponly=True,
        samesite="Lax",
    )
    return response


def endpoint_of(page: ViewPage) -> str:
    """Return the endpoint that this user has set for this cluster in this browser, or ""."""
    return page.request.get_signed_cookie(_COOKIE, default="", salt=_salt(page)) or ""


def _salt(page: ViewPage) -> str:
    return f"{page.actor.principal_id}/{page.cluster.row.pk}"
