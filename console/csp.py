"""The Content Security Policy: pages may only load and run Flowplane's own files."""

from __future__ import annotations

from collections.abc import Callable
from urllib.parse import urlsplit

from django.http import HttpRequest
from django.http.response import HttpResponseBase

# There are no inline scripts or styles, so no nonce is needed.
# The only `data:` image is the QR code of the authenticator set-up.
_DIRECTIVES = {
    "default-src": "'self'",
    "img-src": "'self' data:",
    "object-src": "'none'",
    "base-uri": "'none'",
    "form-action": "'self'",
    "frame-ancestors": "'none'",
}
POLICY = "; ".join(f"{name} {sources}" for name, sources in _DIRECTIVES.items())


def allow_connection(response: HttpResponseBase, url: str) -> None:
    """Let this one page's scripts also call the origin of a validated address."""
    parts = urlsplit(url)
    response["Content-Security-Policy"] = f"{POLICY}; connect-src 'self' {parts.scheme}://{parts.netloc}"


def allow_editor_styles(response: HttpResponseBase) -> None:
    """Let this one page have the inline styles and embedded typefaces of the editors. Scripts stay restricted."""
    response["Content-Security-Policy"] = f"{POLICY}; style-src 'self' 'unsafe-inline'; font-src 'self' data:"


class ContentSecurityPolicyMiddleware:
    """Adds the policy to every response that does not set its own."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponseBase]) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponseBase:
        """Return the response with the policy header."""
        response = self._get_response(request)
        response.headers.setdefault("Content-Security-Policy", POLICY)
        return response
