"""A valid request for every route that an organization's members can call."""

from __future__ import annotations

import re
from functools import cache
from typing import Any
from uuid import uuid4

from tests.architecture.bodies import body_of
from tests.architecture.conftest import TenantResources
from tests.architecture.forms import form_for
from tests.architecture.routes import Route, all_routes
from tests.conftest import WebClient

# No role decides about these. They are public, a library's, or opened by a link or secret of their own.
WITHOUT_ROLES = re.compile(
    r"/(accounts|operator|manual|closures|oauth|stripe|static|scim/v2|metrics|healthz|readyz)\b"
    r"|/invitations/<str:token>|/api/v1/(openapi|invitations/accept)"
)


@cache
def list_requests() -> list[tuple[str, Route]]:
    """Return each route with each method that it takes."""
    visitor, found = WebClient(), []
    for route in sorted(all_routes(), key=lambda route: (not route.is_api, route.pattern)):
        address = re.sub("<.*?>", "1", re.sub("<uuid:.*?>", str(uuid4()), route.pattern))
        if not WITHOUT_ROLES.match(route.pattern):
            allowed = "" if route.is_api else visitor.delete(address).headers.get("Allow", "").lower()
            found += [(method, route) for method in route.methods if not allowed or method in allowed]
    return found


def send(client: Any, method: str, route: Route, acorns: TenantResources, **other_ids: str) -> Any:
    """Send a valid request, so that only the caller can be the reason for a refusal."""
    ids = acorns.ids_for(route.pattern) | other_ids
    request, address = getattr(client, method), route.address(ids)
    client.cookies.pop("messages", None)
    client.raise_request_exception = False
    if method == "get":
        return request(address, {"q": "orders"} if "/find" in address else {})
    if route.is_api:
        return request(address, body_of(method, route, acorns), format="json")
    form = {"generation": acorns.cluster.spec_generation, "typed_name": acorns.cluster.name, "add": ids["member_id"]}
    form |= {"issuer": "https://issuer.test", "audience": "other", "claims": "sub=other"}
    return client.confirm(address, form | form_for(route.pattern))
