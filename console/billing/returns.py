"""The page on which a purchase began. Each address of the purchase carries it as `next`."""

from __future__ import annotations

import re
from urllib.parse import urlsplit

from django.http import HttpRequest
from django.urls import Resolver404, resolve, reverse

from tenants.actor import Actor

# A path with its query, in printable ASCII. It has to fit into Stripe's return address after another encoding.
_LOCAL_ADDRESS = re.compile(r"/(?![/\\])[!-~]{0,1500}")


def read_origin(request: HttpRequest) -> str:
    """Return the request's `next` if it is a page of an organization in this console, or else ""."""
    address = request.GET.get("next", "")
    if not _LOCAL_ADDRESS.fullmatch(address):
        return ""
    parts = urlsplit(address)
    try:
        match = resolve(parts.path)
    except Resolver404:
        return ""
    # Keys and queries of a cluster's view or of the finder are workflow state, which must reach no log, nor Stripe.
    is_in_view = match.route.startswith("clusters/<uuid:cluster_id>/view")
    if is_in_view and (parts.query or parts.fragment or len(match.kwargs) > 1):
        return reverse("console:cluster", args=[match.kwargs["cluster_id"]])
    return address if hasattr(match.func, "is_organization_page") and match.url_name != "find" else ""


def purchase_url(request: HttpRequest, actor: Actor, page: str, **query: str) -> str:
    """Return the address of a purchase's page, in the same organization and with the same origin."""
    query = {**query, "organization": str(actor.organization), "next": read_origin(request)}
    return reverse(f"console:{page}", query={name: value for name, value in query.items() if value})
