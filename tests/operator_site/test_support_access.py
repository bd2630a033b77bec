"""An operator reads an organization's workflows only while it grants that. The canary test has a real view."""

import pytest
from allauth.mfa.models import Authenticator
from django.db.models.functions import Now
from django.urls import reverse

from tenants.admin.display import page_of
from tenants.models import AuditEvent, Organization, User
from tests.architecture.bodies import body_of
from tests.architecture.conftest import fingerprint_rows, resources
from tests.architecture.routes import MANUAL_ROUTE, all_routes
from tests.operator_site.operators import sign_in

__all__ = ["resources"]

pytestmark = pytest.mark.django_db

GRANT = "/api/v1/organizations/current/support-access"
READS = ["clusters:read", "organization:read", "workflows:read"]


def enter(client, organization):
    return client.post(
        reverse("admin:tenants_organization_support_access", args=[organization.pk]), {"reason": "Ticket 7"}
    )


def permissions(client, organization):
    return client.get("/api/v1/me", headers={"X-Organization": str(organization.pk)}).json().get("permissions")


@pytest.fixture
def support(alice, api):
    client = sign_in("support")
    api(alice).put(GRANT, {"hours": 1}, format="json")
    enter(client, alice.organization)
    assert permissions(client, alice.organization) == READS
    return client


def test_access_needs_a_grant_and_an_audited_entry(alice, acorn, birch, browser):
    support, console = sign_in("support"), browser(alice)
    assert "grants no support access" in enter(support, acorn).text
    assert console.post("/organization/support-access", {"hours": 169}).status_code == 422
    assert (
        "with variables, until"
        in console.post("/organization/support-access", {"hours": 2, "with_variables": "on"}, follow=True).text
    )
    assert permissions(support, acorn) is None
    assert "Use support access" in support.get(page_of(acorn)).text

    assert "through support access" in support.get(enter(support, acorn)["Location"]).text

    assert (permissions(support, acorn), permissions(support, birch)) == (sorted([*READS, "variables:read"]), None)
    event = AuditEvent.objects.get(organization=acorn, action="support_access.opened")
    assert (event.actor_label, event.changes) == (support.user.email, {"reason": [None, "Ticket 7"]})


@pytest.mark.parametrize(
    "end",
    [
        lambda team: team.delete(GRANT),
        lambda team: team.put(GRANT, {"hours": 5, "with_variables": True}, format="json"),
        lambda team: Organization.objects.update(support_until=Now()),
        lambda team: User.objects.update(operator_roles=["fleet", "billing"]),
        lambda team: Authenticator.objects.all().delete(),
    ],
)
def test_access_ends_with_the_grant_the_role_or_the_second_factor(support, alice, api, end):
    end(api(alice))
    assert permissions(support, alice.organization) is None
    assert support.get("/clusters").status_code == 302


@pytest.mark.product
def test_no_route_lets_support_change_anything(resources, support, acorn):
    type(resources.cluster).objects.update(endpoint_grpc="")
    before = fingerprint_rows(acorn)
    for route in all_routes():
        if route.pattern.startswith(("/accounts/", "/operator/", "/invitations/", "/readyz", "/metrics", MANUAL_ROUTE)):
            continue
        address = route.address(resources.ids_for(route.pattern) | {"closure_id": str(acorn.pk)})
        for method in route.methods:
            is_json = method != "get" and address.startswith("/api/")
            body = {"data": body_of(method, route, resources), "content_type": "application/json"} if is_json else {}
            status = getattr(support, method)(address, **body).status_code
            assert status in (400, 403) if is_json else status != 500, (method, route.pattern, status)
    assert fingerprint_rows(acorn) == before


def test_a_clusters_page_links_to_the_support_access_of_its_organization(support, cluster):
    link = reverse("admin:tenants_organization_support_access", args=[cluster.organization_id])

    assert link in support.get(page_of(cluster)).text
