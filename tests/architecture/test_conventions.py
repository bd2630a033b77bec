"""All operations of the OpenAPI document page, wait, repeat and use ETags alike. A real engine serves the view's."""

import json
import re
from dataclasses import dataclass

import pytest
from drf_spectacular.generators import SchemaGenerator

from embedded.http_client import wait_for
from provisioning.models import Operation
from tenants.models import AuditEvent
from tests.architecture.bodies import body_of
from tests.architecture.conftest import rolled_back
from tests.architecture.preparation import (
    BODIES,
    PAYING,
    VERIFYING,
    adopt_credentials,
    prepare_cluster,
    ready,
    server_for,
)
from tests.architecture.routes import Route, all_routes
from tests.conftest import set_role
from tests.factories import make_invitation, make_person, sign_in_with_factor
from tests.service.market import turn_rules_on
from tests.views import view_engine

__all__ = ["ready", "view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.django_db, pytest.mark.engine]

# As Apache and then nginx pass an ETag on. tests/provisioning/api/test_etags.py has each form by itself.
COMPRESSED = 'W/"{}-gzip"'
# The fixtures' seller has no billing details.
MISSING = {"get_invoice_xml"}
# These are no settings, and the history that shows them may lag. They refuse If-Match.
UNGUARDED = {"change_task", "remove_sample", "delete_erasure", "delete_resource"}


@dataclass
class Endpoint:
    method: str
    route: Route
    operation: dict
    schemas: dict

    @property
    def id(self):
        return self.operation["operationId"]

    @property
    def is_of_view(self):
        return "/view/" in self.route.pattern

    def parameters(self, place):
        return {it["name"]: it for it in self.operation["parameters"] if it["in"] == place}

    def members(self, body):
        schema = body.get("content", {}).get("application/json", {}).get("schema", {})
        return self.schemas.get(schema.get("$ref", "").rpartition("/")[2], {}).get("properties", {})

    def make_query(self, samples):
        """Return what a generated client sends: the required parameters, and the schema's defaults."""
        found = self.parameters("query")
        query = {name: it["schema"]["default"] for name, it in found.items() if "default" in it["schema"]}
        query |= {name: samples[name] for name, it in found.items() if it.get("required")}
        return {name: json.dumps(it) if isinstance(it, bool) else it for name, it in query.items()}

    def make_body(self, resources, engine):
        members = self.members(self.operation.get("requestBody", {}))
        given = BODIES.get((self.method, self.route.pattern), body_of(self.method, self.route, resources))
        defaults = {name: it["default"] for name, it in members.items() if "default" in it}
        return defaults | given | server_for(self.route, engine)


@pytest.fixture(scope="module")
def endpoints():
    document = SchemaGenerator().get_schema(public=True)
    routes = {re.sub(r"<\w+:(\w+)>", r"{\1}", it.pattern): it for it in all_routes("/api/")}
    return [
        Endpoint(method, routes[path], operation, document["components"]["schemas"])
        for path, operations in document["paths"].items()
        for method, operation in operations.items()
    ]


def fill_view(engine):
    """Give the engine something for each read, and return the values of paths and required parameters."""
    engine.deploy("others")
    engine.start("others")
    ids = dict.fromkeys(("definition_key", "resource_key"), engine.deploy("orders"))
    ids["instance_key"] = engine.start("orders")
    engine.fail_job("others")
    scan = engine.command("documents", files={"file": ("receipt.txt", b"paid")})
    ids |= {"id": scan["documentId"], "task_key": engine.add_task_with_form(scans=[scan]), "key": "1", "q": "orders"}
    engine.request("POST", "/view/v1/repairs", json={"action": {"type": "cancel"}, "instances": [1]})
    engine.send_events("1", "shop:order.placed", "bank:order.paid")
    ids |= engine.find_wait(ids["instance_key"], "timer") | engine.add_decision() | engine.add_draft()
    ids |= engine.add_webhook() | engine.add_export() | engine.add_source() | engine.add_monitor()
    ids |= engine.add_sender_key() | {"change_id": engine.add_change()}
    alerts = wait_for(
        lambda: engine.request("GET", "/view/v1/alerts").json()["items"] or None, seconds=60, what="Alert"
    )
    return ids | {"alert_id": str(alerts[0]["id"])} | engine.add_erasure()


def content_of(response):
    body = response.json()
    return body | {"view": None} if "view" in body and body["view"]["state"] == "current" else body


def check_revalidation(endpoint, get, first):
    assert "If-None-Match" in endpoint.parameters("header")
    if re.fullmatch('"[0-9]{1,9}"', first["ETag"]) or "etag" in first.json():  # only a revision
        first = get({"If-None-Match": first["ETag"]})
        assert first.status_code == 200
    again = get({"If-None-Match": '"0", ' + COMPRESSED.format(first["ETag"].strip('"'))})
    if again.status_code == 304:
        assert (again.content, again["ETag"]) == (b"", first["ETag"])
    else:  # it has a time or a live figure
        assert (again.status_code, content_of(again) != content_of(first)) == (200, True)


def identify(items):
    """Leave out ages and progress."""
    names = ("id", "key", "name", "type", "process_id", "element_id", "activity")
    return [[it.get(name) for name in names] if isinstance(it, dict) else it for it in items]


def check_paging(endpoint, get, first):
    assert {"limit", "cursor"} <= endpoint.parameters("query").keys()
    assert "next_cursor" in endpoint.members(endpoint.operation["responses"]["200"])

    def pages_add_up(whole):
        items, cursor = [], ""
        limit = max((len(whole["items"]) + 1) // 2, 1)
        while cursor is not None and len(items) <= len(whole["items"]):
            page = get(limit=limit, cursor=cursor).json()
            assert len(page["items"]) <= limit
            items, cursor = items + page["items"], page["next_cursor"]
        return (identify(items), None) == (identify(whole["items"]), whole["next_cursor"]) or None

    # A live engine may add an item between two requests.
    if not pages_add_up(first.json()):
        wait_for(lambda: pages_add_up(get().json()), seconds=20, what="The whole list in pages")


def check_read(endpoint, client, ids):
    address, query = endpoint.route.address(ids), endpoint.make_query(ids)

    def get(headers=None, **more):
        return client.get(address, query | more, headers=headers)

    response = get()
    assert response.status_code == (404 if endpoint.id in MISSING else 200), response.content
    assert str(response.status_code) in endpoint.operation["responses"]
    assert "X-Organization" in endpoint.parameters("header")
    for name in (name for name, it in endpoint.parameters("query").items() if it.get("required")):
        assert client.get(address, {key: it for key, it in query.items() if key != name}).status_code == 400
    if response["Content-Type"] == "application/json":
        check_revalidation(endpoint, get, response)
        if "items" in response.json():
            check_paging(endpoint, get, response)


def test_every_read(endpoints, ready, api, view_engine, subtests):
    client, of_view = api(ready.owner), fill_view(view_engine)
    for endpoint in (it for it in endpoints if it.method == "get"):
        with subtests.test(endpoint.id), rolled_back():
            route = endpoint.route
            if route.pattern.endswith("/closure"):
                prepare_cluster(ready, route, view_engine, "delete")
            if endpoint.id == "get_offer":
                turn_rules_on()
            if endpoint.is_of_view or route.pattern.endswith("/nodes"):
                view_engine.serve(ready.cluster)
                adopt_credentials(ready.cluster.pk, view_engine)
            ids = ready.ids_for(route.pattern)
            check_read(endpoint, client, ids | of_view if endpoint.is_of_view else of_view | ids)


def find_object(endpoint, endpoints):
    """Return the route that reads what a write changes: its own, or the nearest one above."""
    above = [
        it.route
        for it in endpoints
        if it.method == "get" and f"{endpoint.route.pattern}/".startswith(f"{it.route.pattern}/")
    ]
    if endpoint.method == "post":
        above = [it for it in above if it.pattern.endswith(">")]
    return max(above, key=lambda route: len(route.pattern))


def check_waiting(client, accepted):
    assert accepted["Retry-After"]
    poll = client.get(accepted["Location"])
    if "is_settled" not in poll.json():
        assert ("Retry-After" in poll) is (poll.json()["state"] not in ("done", "stopped", "clean"))
        return
    assert ("Retry-After" in poll) is not poll.json()["is_settled"]
    Operation.objects.filter(pk=poll.json()["id"]).update(state="succeeded")
    assert "Retry-After" not in client.get(accepted["Location"])


def check_repeat(endpoint, send, first):
    set_role("flowplane_system")
    before, again = AuditEvent.objects.count(), send()
    assert [again.get(it) for it in ("Location", "ETag")] == [first.get(it) for it in ("Location", "ETag")]
    assert again.status_code == first.status_code, again.content
    if endpoint.is_of_view:
        assert again.json() | {"view": None} == first.json() | {"view": None}
    set_role("flowplane_system")
    assert (again["Idempotent-Replay"], AuditEvent.objects.count()) == ("true", before)


def check_write(endpoint, endpoints, client, ids, body):
    known, headers = endpoint.parameters("header"), {}
    media_type = "application/merge-patch+json" if endpoint.method == "patch" else "application/json"

    def send(more=()):
        options = {"headers": headers | dict(more), "query_params": endpoint.make_query(ids)}
        return client.generic(
            endpoint.method.upper(), endpoint.route.address(ids), json.dumps(body), media_type, **options
        )

    if "If-Match" in known:
        address = find_object(endpoint, endpoints).address(ids)
        tag = client.get(address, headers={"If-None-Match": '"0"'})["ETag"].strip('"')
        assert send({"If-Match": 'W/"999-gzip"'}).status_code == 412
        headers["If-Match"] = COMPRESSED.format(tag)
    if "Idempotency-Key" in known:
        headers["Idempotency-Key"] = endpoint.id
    response = send()
    assert response.status_code < 300, response.content
    assert str(response.status_code) in endpoint.operation["responses"]
    if "If-Match" in known and endpoint.method != "delete" and response.content:
        assert client.get(address)["ETag"].strip('"').partition(".")[0] == response["ETag"].strip('"')
    if "Idempotency-Key" in known:
        check_repeat(endpoint, send, response)
    if response.status_code == 202:
        check_waiting(client, response)


def test_every_write(endpoints, ready, api, view_engine, subtests):
    owner = api(ready.owner)
    sign_in_with_factor(owner, ready.owner.user)
    for endpoint in (it for it in endpoints if it.method != "get"):
        with subtests.test(endpoint.id), rolled_back():
            route, known, client = endpoint.route, endpoint.parameters("header"), owner
            if endpoint.method != "post" and "get" in route.methods:
                assert ("If-Match" in known) is (endpoint.id not in UNGUARDED)
            if "Idempotency-Key" not in known:
                # A stored response would be workflow state.
                assert endpoint.is_of_view
                address = route.address(ready.ids_for(route.pattern))
                refusal = client.generic(endpoint.method.upper(), address, headers={"Idempotency-Key": "k"})
                assert (refusal.status_code, refusal.json()["field"]) == (400, "Idempotency-Key")
            has_more = known.keys() & {"Idempotency-Key", "If-Match"} or "202" in endpoint.operation["responses"]
            if has_more and route.pattern not in (*PAYING, *VERIFYING):
                ids = prepare_cluster(ready, route, view_engine, endpoint.method)
                body = endpoint.make_body(ready, view_engine)
                if endpoint.id == "store_draft":  # the same content again would count as a retry
                    body["name"] = "Changed"
                if endpoint.id == "accept_invitation":
                    guest = make_person()
                    body["token"] = make_invitation(ready.owner.organization, email=guest.user.email)[1]
                    client = api(guest)
                check_write(endpoint, endpoints, client, ids, body)
