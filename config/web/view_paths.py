"""The paths below a cluster's `view/`, in the console and the REST API. They and their queries are workflow state.

So is any path below a cluster that no route has, and the queries of the console's finder and the manual's search,
into which people type the names of processes.

There, logs have no path or error message, sign-in remembers the page only in the browser, and responses are neither
cached nor named in a referrer.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from urllib.parse import quote, unquote, urlencode

from django.conf import settings
from django.http import HttpRequest, HttpResponseRedirect
from django.http.response import HttpResponseBase
from django.shortcuts import resolve_url
from django.urls import is_valid_path

# Not anchored, so that a path with a mistake at its start is kept private too.
_VIEW = re.compile(r"/clusters/+([^/]*)/+view\b")
# Also a misspelt word before a cluster's id, and an engine's own paths, which a client may send here by mistake.
_BELOW_CLUSTER = re.compile(r"/clusters?/.|[0-9a-f]{4}-[0-9a-f]{12}.|/v2/|/view/", re.IGNORECASE | re.DOTALL)
_FINDERS = ("/find", "/api/v1/find", "/manual/search")
_RETURN_PAGE = "after-sign-in"
_RETURN_COOKIE = "return_to"
_RETURN_SECONDS = 900
# What a script has asked for is no page to return to.
_SCRIPT_HEADERS = ("HX-Request", "Form-Script")


def cluster_of(path: str) -> str | None:
    """Return the cluster's id as a path below its view spells it, or None for any other path."""
    found = _VIEW.search(path)
    return found[1] if found else None


def is_below_cluster(path: str) -> bool:
    """Return whether a path leads, or was meant to lead, to something in a cluster."""
    return _BELOW_CLUSTER.search(path) is not None


def is_private(path: str) -> bool:
    """Return whether a request for this path may name workflow state."""
    if path.rstrip("/") in _FINDERS or cluster_of(path) is not None:
        return True
    return is_below_cluster(path) and not is_valid_path(path)


class ViewPathMiddleware:
    """Keeps these paths and their responses out of caches, out of `Referer`, and out of the sign-in's session."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponseBase]) -> None:
        self._get_response = get_response

    def __call__(self, request: HttpRequest) -> HttpResponseBase:
        """Handle the request."""
        if not is_private(request.path):
            return self._get_response(request)
        cluster_id, sign_in = cluster_of(request.path), resolve_url(settings.LOGIN_URL)
        cluster_page = f"/clusters/{quote(cluster_id or '')}"
        if request.path == f"{cluster_page}/view/{_RETURN_PAGE}":
            response = _return(request, cluster_page)
        else:
            response = self._get_response(request)
            if response.get("Location", "").startswith(f"{sign_in}?"):
                response = HttpResponseRedirect(sign_in) if cluster_id is None else _sign_in(request, cluster_page)
        response["Cache-Control"] = "no-store"
        response["Referrer-Policy"] = "strict-origin"
        return response


def _sign_in(request: HttpRequest, cluster_page: str) -> HttpResponseBase:
    """Redirect to the sign-in. It keeps `next` in the session, so only the browser may remember the page."""
    return_page = f"{cluster_page}/view/{_RETURN_PAGE}"
    response = HttpResponseRedirect(f"{resolve_url(settings.LOGIN_URL)}?{urlencode({'next': return_page})}")
    if request.method == "GET" and not any(it in request.headers for it in _SCRIPT_HEADERS):
        response.set_cookie(
            _RETURN_COOKIE,
            quote(request.get_full_path(), safe=""),
            max_age=_RETURN_SECONDS,
            path=return_page,
            secure=settings.SESSION_COOKIE_SECURE,
            httponly=True,
            samesite="Lax",
        )
    return response


def _return(request: HttpRequest, cluster_page: str) -> HttpResponseBase:
    """Redirect to the page that the browser remembers, or else to the cluster's."""
    page = unquote(request.COOKIES.get(_RETURN_COOKIE, ""))
    response = HttpResponseRedirect(page if page.startswith(f"{cluster_page}/view") else cluster_page)
    response.delete_cookie(_RETURN_COOKIE, path=request.path, samesite="Lax")
    return response
