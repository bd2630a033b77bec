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
    fill_in_form,
    prepare_cluster,
    ready,
    server_for,
    targets_for,
)
from tests.architecture.routes import Route
from tests.architecture.writes import ACCEPTING, events_except, refuses_post, write_routes
from tests.conftest import RestClient, WebClient
from tests.factories import Person, make_invitation, make_person, sign_in_with_factor
from tests.views import ViewEngine, view_engine

__all__ = ["ready", "view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.django_db]

# A transfer changes two members. A replacement changes the former member, their account and the new member.
CHANGED_OBJECTS = {"transfer": 2, "replace-account": 3}


def assert_one_event(events: list[AuditEvent], person: Person, response: Any) -> None:
    """Assert one event per changed object, attributed to the user and the request."""
    context = f"{response.request['REQUEST_METHOD']} {response.request['PATH_INFO']} returned {response.status_code}"
    expected = CHANGED_OBJECTS.get(response.request["PATH_INFO"].rpartition("/")[2], 1)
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
