"""Try every route of the API and the console as every kind of caller, with the real ids of one organization.

The routes come from the URL resolver, and an unknown parameter fails the test, so new ones cannot be missed.
permissions.txt lists whom each route admits. If a difference is intended, replace that file with the new table.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest
from django.contrib.messages import get_messages
from rest_framework.test import APIClient

from provisioning import services
from provisioning.models import Cluster
from tenants.limits import KEPT_WHILE_LIMITED
from tenants.models import Credential, Membership
from tenants.roles import API_SCOPES, Role
from tenants.scoping import OrganizationQuerySet
from tests.architecture.bodies import body_of
from tests.architecture.conftest import TenantResources, fingerprint_rows, rolled_back
from tests.architecture.route_requests import list_requests, send
from tests.architecture.routes import Route, all_routes
from tests.closing.steps import read_download
from tests.conftest import RestClient, WebClient, set_role
from tests.factories import Person, make_person, make_user
from tests.provisioning.api.conftest import cluster_body
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeRegion

pytestmark = pytest.mark.django_db

TABLE = Path(__file__).with_name("permissions.txt")

# Only an engine has the view's objects, and the invoice lacks a country.
MAY_BE_ABSENT = re.compile("/view/|/xml$")
CLUSTER_IDS = ("cluster_id", "backup_id", "operation_id")
# A form or a button shows the refusal of `Actor.require` as a message.
REFUSAL = re.compile("This needs the role|Only the organization’s owner|This concerns the whole organization")

# The client for the API, and that for the console, which a token lacks.
Clients = tuple[Any, Any]


def send_all(
    clients: Clients, acorns: TenantResources, is_wanted: Callable[[str, Route], object] = lambda *_: True
) -> Iterator[tuple[str, Route, Any]]:
    """Yield the response to each request. Its changes are rolled back when the caller has looked at them."""
    for method, route in list_requests():
        if (client := clients[not route.is_api]) and is_wanted(method, route):
            with rolled_back():
                yield method, route, send(client, method, route, acorns)


def is_refused(route: Route, response: Any) -> bool:
    """Return whether the caller lacks the right. An admitted request may still fail for another reason."""
    if response.status_code == 403:
        return not route.is_api or response.json()["code"] == "not_permitted"
    if route.is_api or response.request["REQUEST_METHOD"] == "GET" or response.streaming:
        return False
    return bool(REFUSAL.search(" ".join([response.text, *map(str, get_messages(response.wsgi_request))])))


def find_leaks(response: Any, private: set[str]) -> set[str]:
    """Return the values that appear in a response, and were not in the request's address."""
    text = str(read_download(response)) if response.streaming else response.content.decode(errors="replace")
    return {value for value in private if value in text and value not in response.wsgi_request.get_full_path()}


@pytest.fixture
def acorns(resources: TenantResources) -> TenantResources:
    """Without an address, no request gets as far as a view. tests/provisioning/api/test_view.py has a real one."""
    Cluster.objects.filter(pk=resources.cluster.pk).update(endpoint_grpc="", attention=1)
    return resources


@pytest.fixture
def insiders(acorns: TenantResources, api: Any, browser: Any, bearer: Any) -> dict[str, Clients]:
    """Each role, a token with all scopes, and an admin and a token whose limits leave out the cluster."""
    owner, limits = acorns.owner, {"clusters": [str(uuid4())], "stages": ["prod", "stage", "test"]}
    people = {it.value: owner if it is Role.OWNER else make_person(owner.organization, role=it) for it in Role}
    limited = make_person(owner.organization, role=Role.ADMIN)
    Membership.objects.filter(user=limited.user).update(limits=limits)
    limited_token = bearer(owner, *API_SCOPES & KEPT_WHILE_LIMITED)
    Credential.objects.filter(pk=Credential.objects.latest("created_at").pk).update(limits=limits)
    return {
        **{name: (api(person), browser(person)) for name, person in people.items()},
        "token": (bearer(owner, *API_SCOPES), None),
        "limited": (api(limited), browser(limited)),
        "limited_token": (limited_token, None),
    }


def hidden_from(name: str, acorns: TenantResources) -> set[str]:
    """Return what no response may show to this caller of the organization."""
    if name == Role.TASK_WORKER:
        return acorns.private_values - {acorns.owner.organization.name, acorns.cluster.name, acorns.ids["cluster_id"]}
    ids = (acorns.ids[it] for it in (*CLUSTER_IDS, "credential_id", "maintenance_id", "invoice_id"))
    return {acorns.cluster.name, *ids} if name.startswith("limited") else set()


# Its thousands of requests need minutes of CPU time, and beside the other suites it gets a fifth of a core.
@pytest.mark.timeout(2700)
@pytest.mark.product
def test_every_route_admits_those_in_the_table(
    acorns: TenantResources, insiders: dict[str, Clients], tmp_path: Path
) -> None:
    admitted: dict[str, list[str]] = {}
    for_owner: dict[str, int] = {}
    before, findings = fingerprint_rows(acorns.owner.organization), []
    for name, clients in insiders.items():
        for method, route, response in send_all(clients, acorns):
            line, status = f"{method.upper():6} {route.pattern}", response.status_code
            is_limited, is_barred = name.startswith("limited"), is_refused(route, response)
            # The owner is first. A page may hide the object, or the form with its refusal, from the others.
            is_barred |= status != for_owner.setdefault(line, status) and status in (404, 422)
            is_barred |= is_limited and status == 404
            admitted.setdefault(line, []).extend([] if is_barred else [name])
            problems = {
                "fails": status == 500 or (route.is_api and status > 500),
                "has no real id": name == Role.OWNER
                and status == 404
                and route.parameters
                and not MAY_BE_ABSENT.search(line),
                "ignores the limits": is_limited and not is_barred and set(route.parameters) & set(CLUSTER_IDS),
                "leaks": (hidden := hidden_from(name, acorns)) and find_leaks(response, hidden),
                "writes": is_barred and status not in (403, 404) and has_changed(acorns, before),
            }
            findings += [f"{line} {what} for {name} ({status})" for what, is_found in problems.items() if is_found]
    actual = tmp_path / TABLE.name
    actual.write_text("".join(f"{line}: {' '.join(names) or 'nobody'}\n" for line, names in admitted.items()))
    assert not findings, "\n".join(findings)
    assert TABLE.read_text().splitlines() == actual.read_text().splitlines(), f"the new table is in {actual}"


def has_changed(acorns: TenantResources, before: dict[str, Any]) -> bool:
    """Return whether the last request wrote any of the organization's rows."""
    set_role("flowplane_system")
    return fingerprint_rows(acorns.owner.organization) != before


# What a route that names an object answers to each outsider. "unscoped" leaves only row-level security.
OUTSIDERS = {
    "owner": {404},
    "unscoped": {404},
    "token": {403, 404},
    "no_organization": {403, 404},
    "anonymous": {401, 302},
}


@pytest.mark.parametrize(
    "name", [it if it == "owner" else pytest.param(it, marks=pytest.mark.product) for it in OUTSIDERS]
)
def test_every_route_hides_the_organization_from_outsiders(
    acorns: TenantResources, charlie: Person, api: Any, browser: Any, bearer: Any, monkeypatch: Any, name: str
) -> None:
    newcomer, findings = RestClient(), []
    newcomer.force_login(make_user())
    clients: Clients = {
        "token": (bearer(charlie, *API_SCOPES), None),
        "no_organization": (newcomer, None),
        "anonymous": (RestClient(), WebClient()),
    }.get(name, (api(charlie), browser(charlie)))
    if name == "unscoped":
        monkeypatch.setattr(OrganizationQuerySet, "for_organization", lambda rows, _organization_id: rows.all())
    # Any other request changes the outsider's own organization.
    for method, route, response in send_all(clients, acorns, lambda method, route: method == "get" or route.parameters):
        status = response.status_code
        is_wrong = status not in OUTSIDERS[name] if route.parameters else status >= 500
        if name == "owner" and route.is_api and route.parameters and not is_wrong:
            absent = send(clients[0], method, route, acorns, **dict.fromkeys(acorns.ids, str(uuid4())))
            is_wrong = absent.json() | {"request_id": ""} != response.json() | {"request_id": ""}
        if (leaks := find_leaks(response, acorns.private_values)) or is_wrong:
            findings.append(f"{method} {route.pattern}: {status} {leaks}")
    assert not findings, "\n".join(findings)


def call(client: Any, method: str, address: str, body: Any) -> Any:
    """Send a request and roll back its changes."""
    options = {"format": "json"} if isinstance(client, APIClient) else {}
    with rolled_back():
        return getattr(client, method)(address, body, **options) if method != "get" else client.get(address)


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
    for route in all_routes("/api/"):
        if "clusters/<uuid:cluster_id>/credentials/<uuid:credential_id>" in route.pattern:
            address = route.address(resources.ids_for(route.pattern) | {"cluster_id": birch})
            for method in route.methods:
                assert call(client, method, address, body_of(method, route, resources)).status_code == 404, (
                    method,
                    route.pattern,
                )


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
        assert not find_leaks(response, resources.private_values)
