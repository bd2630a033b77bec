"""Every route that changes something records exactly one audit event, attributed to the caller.

The routes come from the URL resolver. A route fails the test if no valid request is defined here or if it records no
event, so new pages and endpoints cannot be missed.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from tenants.models import AuditEvent
from tests.architecture.bodies import body_of
from tests.architecture.conftest import TenantResources, rolled_back
from tests.architecture.forms import FORMS
from tests.architecture.preparation import (
    BODIES,
    PAYING,
    VERIFYING,
    fill_in_form,
    prepare_cluster,
    ready,
    server_for,
    targets_for,
)
from tests.architecture.routes import MANUAL_ROUTE, Route, all_routes
from tests.conftest import RestClient, WebClient, set_role
from tests.factories import Person, make_invitation, make_person, sign_in_with_factor
from tests.views import ViewEngine, view_engine

__all__ = ["ready", "view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.django_db]

# POST routes that record no event, with the reason.
WITHOUT_EVENT = {
    "/oauth/token": "has no member: see tests/tenants/test_logins.py and test_token_exchange.py",
    "/oauth/revoke": "has no session: see tests/tenants/test_logins.py",
    "/oauth/device_authorization": "belongs to no organization yet",
    "/organizations/switch": "changes nothing but the session",
    "/stripe/events": "only brings a comparison with Stripe forward",
    "/api/v1/notifications/read": "changes nothing but what the member has read",
    "/notifications/read": "changes nothing but what the member has read",
    "/closures/<uuid:closure_id>": "shows the report",
    "/invitations/<str:token>": "shows the invitation",
    "/clusters/<uuid:cluster_id>/view/decoder": "changes nothing but a cookie",
    "/clusters/<uuid:cluster_id>/view/editor/check": "shows a preview",
    "/clusters/<uuid:cluster_id>/view/migration-report": "shows a preview",
    "/clusters/new/plan": "shows a preview",
    "/clusters/<uuid:cluster_id>/archive/plan": "shows a preview",
    "/clusters/<uuid:cluster_id>/move/plan": "shows a preview",
    "/clusters/<uuid:cluster_id>/recover/plan": "shows a preview",
    "/clusters/<uuid:cluster_id>/resize/plan": "shows a preview",
    "/clusters/<uuid:cluster_id>/expand-disk/plan": "shows a preview",
    "/clusters/<uuid:cluster_id>/growth/plan": "shows a preview",
    "/clusters/<uuid:cluster_id>/start-on-new-engine/plan": "shows a preview",
    "/clusters/<uuid:cluster_id>/upgrade/plan": "shows a preview",
    "/clusters/<uuid:cluster_id>/downgrade/plan": "shows a preview",
}
# Pages of allauth and of Django's admin: see tests/tenants/test_accounts.py and tests/operator_site.
THIRD_PARTY_PREFIXES = ("/accounts/", "/operator/")
# Only the invitee can call these: see the last test.
ACCEPTING = ("/api/v1/invitations/accept", "/invitations/<str:token>/accept")
# These need a Kafka: see tests/console/workflows/test_source_rewinds.py.
REWINDING = (
    "/api/v1/clusters/<uuid:cluster_id>/view/sources/<str:source_id>/rewind",
    "/clusters/<uuid:cluster_id>/view/sources/<slug:source_id>/rewind",
)
_CREDENTIAL = "clusters/<uuid:cluster_id>/credentials/<uuid:credential_id>"


def write_routes(prefix: str) -> list[tuple[str, Route]]:
    """Return the method and route of every request that may write."""
    exempt = (*WITHOUT_EVENT, *ACCEPTING, *VERIFYING, *PAYING, *REWINDING)
    routes = [route for route in all_routes(prefix) if route.pattern not in (*exempt, MANUAL_ROUTE)]
    # The route that needs a finished erasure is first, because the view rests for long after an earlier erasure.
    return [
        (method, route)
        for route in sorted(routes, key=lambda route: ("<str:erasure_id>" not in route.pattern, route.pattern))
        for method in route.methods
        if method != "get" and not route.pattern.startswith(THIRD_PARTY_PREFIXES)
    ]


def refuses_post(client: WebClient, address: str) -> bool:
    """Return whether a page is read-only for everyone, so that nothing needs to be prepared for it."""
    with rolled_back():
        return bool(client.post(address).status_code == 405)


def events_except(known: set[Any]) -> list[AuditEvent]:
    """Return the events of all organizations that are not in `known`."""
    set_role("flowplane_system")
    return list(AuditEvent.objects.exclude(pk__in=known))


def assert_one_event(events: list[AuditEvent], person: Person, response: Any) -> None:
    """Assert one event per changed object, attributed to the user and the request."""
    context = f"{response.request['REQUEST_METHOD']} {response.request['PATH_INFO']} returned {response.status_code}"
    # An ownership transfer changes two members and records an event for each.
    expected = 2 if response.request["PATH_INFO"].endswith("/transfer") else 1
    assert len(events) == expected, f"{context}, and recorded {[event.action for event in events]}"
    assert len({(event.target_kind, event.target_id) for event in events}) == expected, context
    assert {event.actor_id for event in events} == {str(person.user.pk)}, context
    assert {event.request_id for event in events} == {response.headers["X-Request-ID"]}, context


def test_api_change_records_one_event(
    ready: TenantResources,
    alice: Person,
    api: Callable[[Person], RestClient],
    view_engine: ViewEngine,
    subtests: pytest.Subtests,
) -> None:
    client, known = api(alice), set(AuditEvent.objects.values_list("pk", flat=True))
    sign_in_with_factor(client, alice.user)
    for method, route in write_routes("/api/"):
        body = BODIES.get((method, route.pattern), body_of(method, route, ready))
        with subtests.test(f"{method} {route.pattern}"), rolled_back():
            ids = prepare_cluster(ready, route, view_engine, method)
            before = known | {event.pk for event in events_except(known)}
            body = body | server_for(route, view_engine) | targets_for(route, ids)
            response = getattr(client, method)(route.address(ids), body, format="json")
            assert 200 <= response.status_code < 300, (method, route.pattern, response.content)
            assert_one_event(events_except(before), alice, response)


def test_console_change_records_one_event(
    ready: TenantResources,
    alice: Person,
    browser: Callable[[Person], WebClient],
    view_engine: ViewEngine,
    subtests: pytest.Subtests,
) -> None:
    client, known = browser(alice), set(AuditEvent.objects.values_list("pk", flat=True))
    sign_in_with_factor(client, alice.user)
    changed, visitor = 0, WebClient()
    for _, route in write_routes("/"):
        if route.pattern.startswith("/api/") or refuses_post(visitor, route.address(ready.ids_for(route.pattern))):
            continue
        with subtests.test(route.pattern), rolled_back():
            ids = prepare_cluster(ready, route, view_engine)
            before = known | {event.pk for event in events_except(known)}
            address, form = fill_in_form(ready, route, view_engine, ids)
            response = client.confirm(address, form)
            if response.status_code != 405:  # 405: a read-only page
                assert_one_event(events_except(before), alice, response)
                changed += 1
    assert changed > len(FORMS)


def test_accepting_an_invitation_records_one_event_in_the_inviting_organization(
    ready: TenantResources, api: Callable[[Person], RestClient], browser: Callable[[Person], WebClient]
) -> None:
    guest, acorn = make_person(), ready.owner.organization
    known = set(AuditEvent.objects.values_list("pk", flat=True))
    for pattern in ACCEPTING:
        with rolled_back():
            _, token = make_invitation(acorn, email=guest.user.email)
            response: Any
            if pattern.startswith("/api/"):
                response = api(guest).post(pattern, {"token": token}, format="json")
            else:
                response = browser(guest).post(Route(pattern, None).address({"token": token}))
            events = events_except(known)
            assert_one_event(events, guest, response)
            assert events[0].organization_id == acorn.pk
