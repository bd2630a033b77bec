"""Compare the permission matrix (role, endpoint, method) with a committed file.

If the test fails, review the difference. If it is intended, replace the file with the new table.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest
from rest_framework.test import APIClient

from provisioning.models import Cluster
from tenants.roles import API_SCOPES, Role
from tests.architecture.bodies import body_of
from tests.architecture.conftest import TenantResources, rolled_back
from tests.architecture.routes import Route, all_routes
from tests.factories import Person, make_person

pytestmark = [pytest.mark.product, pytest.mark.django_db]

TABLE = Path(__file__).with_name("permissions.txt")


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
    # Without an address, no request gets as far as a view. tests/provisioning/api/test_view.py has a real one.
    Cluster.objects.filter(pk=resources.cluster.pk).update(endpoint_grpc="")
    clients = {Role.OWNER.value: api(alice)}
    for role in Role:
        if role is not Role.OWNER:
            clients[role.value] = api(make_person(alice.organization, role=role))
    clients["token"] = bearer(alice, *API_SCOPES)
    actual = tmp_path / TABLE.name
    actual.write_text(table(clients, resources))
    assert TABLE.read_text() == actual.read_text(), f"the new table is in {actual}"
