"""Tenant isolation: request every route with the real ids of another organization, and expect to find nothing.

The routes come from the URL resolver. A route with an unknown parameter fails the test, so new pages and endpoints
cannot be missed. The routes are tested twice: normally, and with query scoping disabled, so that only row-level
security separates the organizations.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any
from uuid import uuid4

import pytest
from rest_framework.test import APIClient

from provisioning import services
from tenants.roles import VIEW_SCOPES
from tenants.scoping import OrganizationQuerySet
from tests.architecture.conftest import TenantResources, fingerprint_rows, rolled_back
from tests.architecture.routes import MANUAL_ROUTE, Route, all_routes
from tests.closing.steps import read_download
from tests.conftest import RestClient, WebClient
from tests.engine_releases import LATER_RELEASE, PREVIOUS_RELEASE
from tests.factories import Person, make_user
from tests.provisioning.api.conftest import cluster_body
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeRegion

pytestmark = pytest.mark.django_db

# Routes whose parameter is not the id of an organization's object, with the reason.
TOKEN_ROUTES = {
    "/closures/<uuid:closure_id>": "anyone with the link may see the report, which names nobody; see tests/closing",
    "/invitations/<str:token>": "anyone with the link may see the invitation; see tests/tenants/test_invitations.py",
    "/invitations/<str:token>/accept": "only accepts the invited address; see the same file",
}
# Polled page fragments. They redirect instead of returning 404, for foreign and missing objects alike.
POLLED = ("/clusters/<uuid:cluster_id>/live",)
THIRD_PARTY_PREFIXES = ("/accounts/", "/operator/")

# Valid bodies, so that only the missing object can cause a rejection.
BODIES: dict[tuple[str, str], dict[str, Any]] = {
    ("post", "/api/v1/clusters/<uuid:cluster_id>/credentials"): {"name": "mine"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/resize"): {"plan_type": "small"},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/upgrade"): {"release": LATER_RELEASE},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/downgrade"): {"release": PREVIOUS_RELEASE},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/restore-backup"): {"backup": str(uuid4())},
    ("post", "/api/v1/clusters/<uuid:cluster_id>/restore-to-time"): {"as_of": "2030-01-02T03:04Z"},
    ("patch", "/api/v1/members/<uuid:member_id>"): {"role": "viewer"},
    ("patch", "/api/v1/groups/<uuid:group_id>"): {"name": "mine"},
    ("post", "/members/<uuid:membership_id>/role"): {"role": "viewer"},
}

# With and without query scoping.
FILTERS = ("scoped", pytest.param("unscoped", marks=pytest.mark.product))


@pytest.fixture(params=FILTERS)
def filters(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> str:
    """Run the test with and without query scoping. Row-level security applies in both."""
    if request.param == "unscoped":
        monkeypatch.setattr(OrganizationQuerySet, "for_organization", lambda rows, _organization_id: rows.all())
    return str(request.param)


def with_parameters(prefix: str) -> list[Route]:
    """Return the routes that identify an object."""
    return [
        route
        for route in all_routes(prefix)
        if route.parameters
        and route.pattern not in (*TOKEN_ROUTES, MANUAL_ROUTE)
        and not route.pattern.startswith(THIRD_PARTY_PREFIXES)
    ]


def without_parameters(prefix: str) -> list[Route]:
    """Return the routes without parameters: lists and forms."""
    return [
        route
        for route in all_routes(prefix)
        if not route.parameters and not route.pattern.startswith(THIRD_PARTY_PREFIXES)
    ]


def call(client: Any, method: str, address: str, body: Any) -> Any:
    """Send a request and roll back its changes."""
    options = {"format": "json"} if isinstance(client, APIClient) else {}
    with rolled_back():
        return getattr(client, method)(address, body, **options) if method != "get" else client.get(address)


def same_problem(first: Any, second: Any) -> bool:
    """Return whether two error responses are equal apart from the request id."""
    return {**first.json(), "request_id": ""} == {**second.json(), "request_id": ""}


def test_api_hides_objects_of_other_organizations(
    resources: TenantResources, charlie: Person, api: Callable[[Person], APIClient], filters: str
) -> None:
    client, before = api(charlie), fingerprint_rows(resources.owner.organization)
    for route in with_parameters("/api/"):
        ids = resources.ids_for(route.pattern)
        unknown_ids = dict.fromkeys(ids, str(uuid4()))
        for method in route.methods:
            body = BODIES.get((method, route.pattern), {})
            response = call(client, method, route.address(ids), body)
            assert response.status_code == 404, (method, route.pattern, response.content)
            absent = call(client, method, route.address(unknown_ids), body)
            assert same_problem(response, absent), f"{method} {route.pattern} reveals that the object exists"
    assert fingerprint_rows(resources.owner.organization) == before


def test_console_hides_objects_of_other_organizations(
    resources: TenantResources, charlie: Person, browser: Callable[[Person], WebClient], filters: str
) -> None:
    client, before = browser(charlie), fingerprint_rows(resources.owner.organization)
    for route in with_parameters("/"):
        if route.pattern.startswith("/api/"):
            continue
        for method in route.methods:
            body = BODIES.get((method, route.pattern), {})
            response = call(client, method, route.address(resources.ids_for(route.pattern)), body)
            is_redirected = route.pattern in POLLED and "HX-Redirect" in response and not response.content
            assert is_redirected or response.status_code in (404, 405), (method, route.pattern, response.status_code)
            assert not leaked_values(response, resources)
    assert fingerprint_rows(resources.owner.organization) == before


@pytest.mark.product
def test_lists_exclude_other_organizations(
    resources: TenantResources,
    charlie: Person,
    api: Callable[[Person], APIClient],
    browser: Callable[[Person], WebClient],
    filters: str,
) -> None:
    for route in without_parameters("/"):
        client = api(charlie) if route.pattern.startswith("/api/") else browser(charlie)
        if "get" in route.methods and route.pattern not in ("/metrics",):
            response = call(client, "get", route.pattern, None)
            assert response.status_code < 500, route.pattern
            assert not leaked_values(response, resources), f"{route.pattern} shows {leaked_values(response, resources)}"


@pytest.mark.product
def test_token_cannot_access_other_organizations(
    resources: TenantResources, charlie: Person, bearer: Callable[..., APIClient]
) -> None:
    scopes = ("organization:read", "members:read", "clusters:read", "clusters:write", "clusters:delete")
    client = bearer(charlie, *scopes, "credentials:read", "credentials:write", "audit:read", *VIEW_SCOPES)
    for route in with_parameters("/api/"):
        for method in route.methods:
            body = BODIES.get((method, route.pattern), {})
            response = call(client, method, route.address(resources.ids_for(route.pattern)), body)
            assert response.status_code in (403, 404), (method, route.pattern, response.content)
            assert not leaked_values(response, resources)


def test_foreign_ids_in_bodies_and_headers_grant_no_access(
    resources: TenantResources, charlie: Person, api: Callable[[Person], APIClient]
) -> None:
    client = api(charlie)
    transfer = call(client, "post", "/api/v1/organizations/current/transfer", {"member_id": resources.ids["member_id"]})
    assert transfer.status_code == 404
    foreign_client = RestClient(headers={"X-Organization": str(resources.owner.organization.pk)})
    foreign_client.force_login(charlie.user)
    listing = foreign_client.get("/api/v1/clusters")
    assert listing.status_code == 404
    clone = client.post("/api/v1/clusters", cluster_body(from_backup=resources.ids["backup_id"]), format="json")
    assert clone.status_code == 404, clone.content
    cursor = api(resources.owner).get("/api/v1/operations?limit=1").json()
    assert client.get(f"/api/v1/operations?cursor={cursor['next_cursor'] or ''}").json()["items"] == []


def test_foreign_credential_is_not_found_under_own_cluster(
    resources: TenantResources, charlie: Person, region: FakeRegion, api: Callable[[Person], APIClient]
) -> None:
    birch = str(services.create_cluster(actor=charlie.actor, request=cluster_request()).cluster_id)
    client = api(charlie)
    for route in with_parameters("/api/"):
        if "clusters/<uuid:cluster_id>/credentials/<uuid:credential_id>" in route.pattern:
            address = route.address(resources.ids | {"cluster_id": birch})
            for method in route.methods:
                assert call(client, method, address, {}).status_code == 404, (method, route.pattern)


@pytest.mark.product
def test_anonymous_requests_are_rejected(resources: TenantResources, anonymous: APIClient, client: WebClient) -> None:
    for route in with_parameters("/"):
        ids = resources.ids_for(route.pattern)
        is_api = route.pattern.startswith("/api/")
        for method in route.methods:
            response = call(anonymous if is_api else client, method, route.address(ids), {})
            assert response.status_code in ((401,) if is_api else (302, 405)), (method, route.pattern)
            assert not leaked_values(response, resources)


@pytest.mark.product
def test_the_operator_site_is_closed_to_customers(
    resources: TenantResources, alice: Person, browser: Callable[[Person], WebClient]
) -> None:
    client = browser(alice)
    ids = {**resources.ids, "object_id": resources.ids["cluster_id"], "app_label": "provisioning", "url": "x"}
    ids |= {"content_type_id": "1", "orphan_id": str(uuid4()), "slug": "pretend", "name": "begin-maintenance"}
    for route in all_routes("/operator/"):
        pattern = route.pattern.replace("(?P<app_label>provisioning|tenants|billing)", "<app_label>")
        if "(?P" in pattern:
            continue
        others = dict.fromkeys(Route(pattern, route.view).parameters, str(uuid4()))
        response = call(client, "get", Route(pattern, route.view).address(others | ids).rstrip("$"), None)
        assert response.status_code in (302, 403, 404), (route.pattern, response.status_code)
        assert not leaked_values(response, resources)


def leaked_values(response: Any, tenant: TenantResources) -> set[str]:
    """Return the organization's ids and names that appear in a response, ignoring the request path."""
    content = str(read_download(response)) if response.streaming else response.content.decode(errors="replace")
    text = content.replace(response.request["PATH_INFO"], "")
    return {value for value in tenant.private_values if value in text}


@pytest.mark.product
def test_user_without_an_organization_has_no_access(
    resources: TenantResources, api: Callable[[Person], APIClient], region: FakeRegion
) -> None:
    client = RestClient()
    client.force_login(make_user())
    for route in with_parameters("/api/"):
        for method in route.methods:
            response = call(client, method, route.address(resources.ids_for(route.pattern)), {})
            assert response.status_code in (400, 403, 404), (method, route.pattern, response.content)
