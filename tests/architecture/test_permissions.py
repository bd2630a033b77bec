"""Compare the permission matrix (role, endpoint, method) with a committed file.

If the test fails, review the difference. If it is intended, replace the file with the new table.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest
from rest_framework.test import APIClient

from tenants.roles import API_SCOPES, Role
from tests.architecture.conftest import TenantResources, rolled_back
from tests.architecture.routes import Route, all_routes
from tests.factories import Person, make_person
from tests.provisioning.api.conftest import cluster_body

pytestmark = pytest.mark.django_db

TABLE = Path(__file__).with_name("permissions.txt")

# Valid bodies, so that only the role can cause a rejection.
BODIES: dict[tuple[str, str], dict[str, Any]] = {
    ("post", "/api/v1/organizations"): {"name": "Elm"},
    ("patch", "/api/v1/organizations/current"): {"name": "Elm"},
    ("patch", "/api/v1/members/<uuid:member_id>"): {"role": "viewer"},
    ("post", "/api/v1/invitations"): {"email": "someone@example.com", "role": "viewer"},
    ("post", "/api/v1/clusters"): cluster_body(name="more"),
    ("patch", "/api/v1/clusters/<uuid:cluster_id>"): {"name": "renamed"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/credentials"): {"name": "more"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/resize"): {"plan_type": "small-plus"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/upgrade"): {"release": "1.2.1"},
    ("post", "/api/v1/api-credentials"): {"name": "more", "scopes": ["clusters:read"]},
}


def body_of(method: str, route: Route, acorns: TenantResources) -> dict[str, Any]:
    """Return a valid request body for the endpoint."""
    if route.pattern.endswith("/transfer"):
        return {"member_id": acorns.ids["member_id"]}
    if route.pattern.endswith("/restore-backup"):
        return {"backup": acorns.ids["backup_id"]}
    if route.pattern.endswith("/restore-to-time"):
        return {"as_of": acorns.restorable_at.isoformat()}
    return BODIES.get((method, route.pattern), {})


def is_allowed(client: APIClient, method: str, route: Route, acorns: TenantResources) -> bool:
    """Return whether the request passes the permission check. It may still fail validation."""
    address = route.address(acorns.ids_for(route.pattern))
    with rolled_back():
        response = getattr(client, method)(address, body_of(method, route, acorns), format="json")
    assert response.status_code < 500, (method, route.pattern, response.content)
    return not (response.status_code == 403 and response.json()["code"] == "not_permitted")


def table(clients: dict[str, APIClient], acorns: TenantResources) -> str:
    """Return one line per endpoint and method, listing the allowed roles."""
    lines = []
    for route in sorted(all_routes("/api/"), key=lambda route: route.pattern):
        for method in route.methods:
            if route.pattern in ("/api/v1/openapi.json", "/api/v1/invitations/accept"):
                continue  # the first is public, the second is open to any invitee
            allowed = [name for name, client in clients.items() if is_allowed(client, method, route, acorns)]
            lines.append(f"{method.upper():6} {route.pattern}: {' '.join(allowed) or 'nobody'}")
    return "\n".join(lines) + "\n"


def test_permissions_match_the_committed_table(
    resources: TenantResources,
    alice: Person,
    api: Callable[[Person], APIClient],
    bearer: Callable[..., APIClient],
    tmp_path: Path,
) -> None:
    clients = {Role.OWNER.value: api(alice)}
    for role in Role:
        if role is not Role.OWNER:
            clients[role.value] = api(make_person(alice.organization, role=role))
    clients["token"] = bearer(alice, *API_SCOPES)
    actual = tmp_path / TABLE.name
    actual.write_text(table(clients, resources))
    assert TABLE.read_text() == actual.read_text(), f"the new table is in {actual}"
