"""The REST routes of a cluster's view, with a real engine behind them."""

import itertools
import json
import re

import jsonschema
import pytest
from django.db import connection, transaction
from django.test.utils import CaptureQueriesContext
from drf_spectacular.generators import SchemaGenerator
from joserfc import jwt
from joserfc.jwk import KeySet

from common.errors import NotFound, NotPermitted
from provisioning import selectors, services, workflows
from provisioning.models import Cluster
from provisioning.workflows import contract
from tenants import tokens
from tenants.admin.base import operator_of
from tenants.models import Audience, AuditEvent
from tenants.roles import VIEW_SCOPES, Role
from tests.config.schemas import to_strict_schema
from tests.conftest import set_role
from tests.factories import make_person, make_user, unique
from tests.imports import prepare_step
from tests.provisioning.conftest import cluster_request
from tests.views import view_engine
from tests.waiting import wait_until

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.django_db, pytest.mark.engine]

ROUTES = [f"{route.method} {route.fill('{}')}" for route in contract.ROUTES.values()]
DOCUMENTED = "/api/v1/clusters/{cluster_id}/view/"
CANCEL = {"type": "cancel"}


@pytest.fixture
def view(cluster, view_engine):
    """The address of the cluster's view."""
    view_engine.serve(cluster)
    return f"/api/v1/clusters/{cluster.pk}/view"


@pytest.fixture
def process(view_engine):
    process_id = unique("orders")
    view_engine.deploy(process_id)
    return process_id


@pytest.fixture
def client(api, bob):
    return api(bob)


def read(client, address, **parameters):
    response = client.get(address, parameters)
    assert response.status_code == 200, response.content
    assert response["Cache-Control"] == "no-store"
    return response.json()


def repair(client, view, action, **selection):
    """Run a repair to its end, and return it."""
    response = client.post(f"{view}/repairs", {"action": action, **selection}, format="json")
    assert (response.status_code, response["Retry-After"]) == (202, "1"), response.content
    wait_until(lambda: read(client, response["Location"])["state"] != "running")
    return read(client, response["Location"])


def problem(response):
    return response.status_code, response.json()["code"]


def events():
    set_role("flowplane_system")
    found = AuditEvent.objects.filter(action__regex="repair|view").order_by("action")
    return list(found.values_list("action", "changes"))


def test_every_route_of_the_view_is_served_and_matches_its_schema(client, view, view_engine, process):
    key = view_engine.start(process)
    view_engine.start(process)
    view_engine.fail_job(process)
    view_engine.command("messages/publication", {"name": "paid", "correlationKey": "other", "timeToLive": 600_000})
    scan = view_engine.command("documents", files={"file": ("receipt.txt", b"paid")})
    assert view_engine.request("PUT", "/view/v1/secrets/SHOP_KEY", json={"value": "first-word"}).ok
    assert view_engine.request("POST", "/view/v1/job-limits", json={"type": process, "concurrent_jobs": 9}).ok
    assert view_engine.request("POST", "/view/v1/cluster-variables", json={"name": "country", "value": '"de"'}).ok
    wait_until(lambda: read(client, f"{view}/stalls")["items"] and read(client, f"{view}/job-types")["items"])
    done = repair(client, view, {"type": "set_variables", "variables": {"paid": True}}, instances=[key])
    definition_key = read(client, f"{view}/instances/{key}")["definition_key"]
    ids = {"instance_key": key, "process_id": process, "repair_id": done["id"], "definition_key": definition_key}
    wait_until(lambda: read(client, f"{view}/alerts")["items"])
    ids["task_key"] = view_engine.add_task_with_form(scans=[scan])
    ids["resource_key"] = definition_key
    ids |= view_engine.find_wait(key, "timer")
    ids["alert_id"] = read(client, f"{view}/alerts")["items"][0]["id"]
    ids |= view_engine.add_webhook() | view_engine.add_export() | view_engine.add_source() | view_engine.add_erasure()
    ids |= view_engine.add_sender_key()
    view_engine.send_events("1", "shop:order.placed", "bank:order.checked", "shop:order.shipped", data={"total": 1})
    ids |= view_engine.add_decision()
    chat_key = view_engine.add_conversation()
    prepare_step(view_engine, "import/commit")
    assert view_engine.request("GET", "/engine-rest/user").status_code == 501
    wait_until(lambda: read(client, f"{view}/unsupported-calls")["items"])
    ids |= view_engine.add_draft()
    ids["change_id"] = view_engine.add_change()
    ids |= view_engine.add_monitor(end_activities=["order.shipped"])
    wait_until(lambda: read(client, f"{view}/monitors/orders/comparison")["result"])
    needs = {"value-matches": {"value": "o-1"}, "key-samples": {"processes": process, "variable_key": "order"}}
    client.post(f"{view}/saved-views", {"page": "jobs", "name": "All"}, format="json")
    client.post(f"{view}/task-views", {"name": "All"}, format="json")
    needs["tasks"] = {"column": "1"}
    samples = {"cursor": "1_1", "variable": "order", "element_id": "work", "element_key": int(key) + 1}
    samples["month"] = "2999-01"
    document = SchemaGenerator().get_schema(public=True)
    served = {
        f"{method.upper()} {re.sub('{.*?}', '{}', path.removeprefix(DOCUMENTED))}": (path, operation)
        for path, operations in document["paths"].items()
        for method, operation in operations.items()
        if path.startswith(DOCUMENTED)
    }
    assert {"GET overview", "POST rebuild"} < set(ROUTES) <= served.keys()
    for path, operation in (served[route] for route in ROUTES if route.startswith("GET")):
        needed = {"key": "1"} if path.endswith("/steps") else needs.get(path.rpartition("/")[2], {})
        if path.endswith(("/document", "/documents/content")):
            needed = {"id": scan["documentId"], "part": 0, "content_hash": scan["contentHash"]}
        ids["instance_key"] = chat_key if path.endswith("/conversations") else key
        answer = read(client, f"{view}/{path.removeprefix(DOCUMENTED).format(**ids)}", **needed)
        schema = operation["responses"]["200"]["content"]["application/json"]["schema"]
        strict = to_strict_schema(schema | {"components": document["components"]})
        assert [(e.json_path, e.message) for e in jsonschema.Draft202012Validator(strict).iter_errors(answer)] == []
        assert answer.get("items", True), f"{path} has nothing to check"
        # The view knows each parameter that is documented.
        for parameter in (it for it in operation["parameters"] if it["in"] == "query"):
            kind = parameter["schema"]
            sample = samples.get(parameter["name"], kind.get("items", kind).get("enum", ["1"])[0])
            value = "2999-01-01T00:00+02:00" if kind.get("format") == "date-time" else sample
            address = f"{view}/{path.removeprefix(DOCUMENTED).format(**ids)}"
            if parameter["name"] == "cursor" and path.endswith("/changes"):
                value = "1"
            if parameter["name"] == "cursor" and path.endswith("/import/instances"):
                value = "after_1"
            if parameter["name"] == "subprocess":
                assert "no such subprocess" in client.get(address, {"subprocess": value}).text
                continue
            filtered = read(client, address, **{parameter["name"]: value} | needed)
            if parameter["name"].endswith("_after"):
                assert filtered["items"] == [], path
            if parameter["name"] == "state" and "items" in kind:
                assert read(client, address, state=kind["items"]["enum"])["items"], path
    view_engine.delete_sources()
    view_engine.delete_exports()
    view_engine.delete_monitors()


def test_filters_and_pages_reach_the_view(client, view, view_engine, process):
    keys = [view_engine.start(process, city=city, total=total) for city, total in (("Köln & Bonn", 5), ("Bonn", 9))]

    def search(**filters):
        return read(client, f"{view}/instances", process=process, **filters)

    wait_until(lambda: search()["total"] == 2)
    assert [item["key"] for item in search(variable=["city ~ bonn", "total > 6"])["items"]] == keys[1:]
    assert [item["key"] for item in search(variable='city = "Köln & Bonn"')["items"]] == keys[:1]
    assert [item["key"] for item in search(limit=1, cursor=search(limit=1)["next_cursor"])["items"]] == keys[:1]
    assert search(started_after="2999-01-01T00:00Z")["items"] == []


def test_search_across_clusters_names_those_that_it_could_not_ask(
    alice, bearer, view, view_engine, process, monkeypatch
):
    key, token = view_engine.start(process, order="o-4711"), bearer(alice, "clusters:read", *VIEW_SCOPES)
    services.create_cluster(actor=alice.actor, request=cluster_request(name="new"))
    monkeypatch.setattr("console.api.finder.monotonic", itertools.count(step=60).__next__)
    first = read(token, "/api/v1/find", q="o-4711")
    assert [(it["cluster_name"], bool(it["error"])) for it in first["items"]] == [("new", True)]

    def find(client, text):
        (item,) = read(client, "/api/v1/find", q=text, cursor=first["next_cursor"])["items"]
        return [(it["kind"], it["id"]) for it in item["matches"]]

    wait_until(lambda: find(token, "o-4711") == [("instance", key)])
    viewer = bearer(alice, "clusters:read", "workflows:read")
    assert (find(viewer, "o-4711"), find(viewer, process)) == ([], [("process", process)])
    (node,) = token.get(view.replace("/view", "/nodes")).json()["nodes"]
    assert (node["state"], 1 in node["leads"]) == ("running", True)


def test_a_viewer_sees_instances_but_no_variables_and_repairs_nothing(api, acorn, view, view_engine, process):
    key, viewer = view_engine.start(process, card="4111-private"), api(make_person(acorn, role=Role.VIEWER))
    wait_until(lambda: viewer.get(f"{view}/instances/{key}").status_code == 200)
    assert read(viewer, f"{view}/instances/{key}")["variables"] is None
    for path in (f"instances/{key}/variables", "instances?variable=card"):
        response = viewer.get(f"{view}/{path}")
        assert (*problem(response), response.json()["permission"]) == (403, "not_permitted", "variables:read")
    response = viewer.post(f"{view}/repairs", {"action": CANCEL, "instances": [key]}, format="json")
    assert problem(response) == (403, "not_permitted")


def test_a_credential_has_only_the_scopes_that_it_was_given(bearer, alice, view):
    assert problem(bearer(alice, "clusters:read", "clusters:write").get(f"{view}/stalls")) == (403, "not_permitted")
    writer = bearer(alice, "clusters:read", "workflows:read", "workflows:write")
    assert writer.get(f"{view}/stalls").status_code == 200
    # A count by a variable would reveal its value.
    body = {"action": CANCEL, "filter": {"variable": ["order = o-1"]}}
    assert problem(writer.post(f"{view}/repairs?dry_run=true", body, format="json")) == (403, "not_permitted")


def test_an_operator_cannot_ask(rf, alice, cluster, view):
    request = rf.get("/operator/")
    request.user = make_user(is_staff=True, is_superuser=True)
    with pytest.raises(NotPermitted):
        workflows.query(operator_of(request), selectors.cluster(alice.actor, cluster.pk), "overview")


def test_the_token_is_short_lived_and_opens_only_this_view(acorn, alice, charlie, cluster, view, view_engine):
    for actor, scopes in ((alice.actor, VIEW_SCOPES), (make_person(acorn, role=Role.VIEWER).actor, {"workflows:read"})):
        token = tokens.issue_view_token(actor, cluster.audience_id)
        claims = jwt.decode(token, KeySet.import_key_set(tokens.public_jwks())).claims
        assert (claims["exp"] - claims["iat"], set(claims["scope"].split())) == (60, scopes)
        assert view_engine.request("GET", "/view/v1/stalls", token).status_code == 200
        assert view_engine.request("GET", "/v2/topology", token).status_code == 401
    with pytest.raises(NotFound):
        tokens.issue_view_token(charlie.actor, cluster.audience_id)


def test_a_question_takes_one_statement(alice, cluster, view):
    detail = selectors.cluster(alice.actor, cluster.pk)
    workflows.query(alice.actor, detail, "stalls")  # the first call loads the private key
    with CaptureQueriesContext(connection) as statements:
        workflows.query(alice.actor, detail, "stalls")
    assert len(statements) == 1


def test_each_kind_of_repair_takes_effect(client, view, view_engine, process):
    key = view_engine.start(process)
    view_engine.fail_job(process)
    newer = view_engine.deploy(process)
    wait_until(lambda: read(client, f"{view}/incidents", instance=key)["items"])
    for action in (
        {"type": "retry", "retries": 2},
        {"type": "set_variables", "variables": {"note": None, "items": [{"price": 1.5}]}},
        {"type": "move", "source": "work", "target": "check"},
        {"type": "migrate", "definition_key": newer},
    ):
        assert repair(client, view, action, instances=[key])["succeeded_count"] == 1, action
    instance = read(client, f"{view}/instances/{key}")
    assert (instance["incident_count"], instance["version"], instance["tokens"][0]["element_id"]) == (0, 2, "check")
    assert {"note", "items"} < {variable["name"] for variable in instance["variables"]["items"]}


def test_a_repair_of_many_is_audited_without_content(client, bob, view, view_engine, process):
    for _ in range(3):
        view_engine.start(process)
    wait_until(lambda: read(client, f"{view}/instances", process=process)["total"] == 3)
    wanted = {"process": process, "variable": ["order = o-1"], "started_after": "2020-01-01T00:00Z"}
    counted = client.post(f"{view}/repairs?dry_run=true", {"action": CANCEL, "filter": wanted}, format="json")
    assert (counted.status_code, counted.json()["instance_count"], events()) == (200, 3, [])

    done = repair(client, view, CANCEL, filter=wanted)
    assert (done["succeeded_count"], done["requested_by"]) == (3, bob.user.email)
    assert client.post(f"{view}/repairs/{done['id']}/stop").json()["id"] == done["id"]
    summary = {"type": [None, "cancel"], "repair": [None, done["id"]], "instances": [None, 3]}
    assert events() == [("cluster.repair_started", summary), ("cluster.repair_stopped", summary)]

    again = client.post(f"{view}/repairs", {"action": CANCEL, "filter": wanted}, format="json")
    assert (*problem(again), len(events())) == (409, "conflict", 2)


def test_no_repair_starts_while_it_cannot_be_audited(bearer, alice, view, view_engine, process):
    client = bearer(alice, "clusters:read", *VIEW_SCOPES)
    key, before = view_engine.start(process), read(client, f"{view}/repairs")["total"]
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("SET TRANSACTION READ ONLY")
        response = client.post(f"{view}/repairs", {"action": CANCEL, "instances": [key]}, format="json")
    assert problem(response) == (503, "read_only")
    assert view_engine.request("GET", "/view/v1/repairs").json()["total"] == before


@pytest.mark.parametrize(
    ("path", "body", "status", "words"),
    [
        ("instances/1", None, 404, "no instance 1"),
        ("instances/x", None, 400, "not a key"),
        ("processes/a%3Fb%20%25%23%C3%A9", None, 404, "'a?b %#é'"),
        ("instances?variable=%3D", None, 400, "not a condition"),
        ("instances?started_after=2030-01-01T00:00", None, 400, "no time zone"),
        ("instances?process=" + "x" * 200_000, None, 400, "too large"),
        ("repairs", {"action": CANCEL, "filter": {"variable": ["id != A-1, A-2"]}}, 400, "more than one"),
        ("repairs/x/stop", {}, 400, "is a number"),
        ("repairs/999999/stop", {}, 404, "no batch operation"),
        ("repairs", {"action": CANCEL}, 400, "either"),
        ("repairs", {"action": {"type": "explode"}, "instances": [1]}, 400, "Choose one of"),
        ("repairs", {"action": {"type": "cancel", "target": "a"}, "instances": [1]}, 400, "target"),
        ("repairs", {"action": CANCEL, "filter": {"process": ""}}, 400, "blank"),
        ("repairs", {"action": CANCEL, "filter": {"proces": "a"}}, 400, "Unknown field"),
        ("repairs", {"action": CANCEL, "instances": [1], "requested_by": "me"}, 400, "requested_by"),
    ],
    ids=lambda value: str(value)[:30],
)
def test_a_bad_request_gets_a_sentence(client, view, path, body, status, words):
    address = f"{view}/{path}"
    response = client.get(address) if body is None else client.post(address, body, format="json")
    assert (response.status_code, response["Cache-Control"]) == (status, "no-store"), response.content
    assert words in response.json()["detail"]
    assert events() == []


def test_an_idempotency_key_is_refused(client, view):
    response = client.post(f"{view}/rebuild", headers={"Idempotency-Key": "k"})
    assert (response.status_code, response.json()["field"], events()) == (400, "Idempotency-Key", [])


def test_a_suspended_cluster_is_not_asked(client, cluster, view):
    Cluster.objects.filter(pk=cluster.pk).update(lifecycle="suspended")
    assert problem(client.get(f"{view}/stalls")) == (409, "engine_not_running")


def test_an_engine_that_still_has_the_earlier_audience_is_unreachable(client, cluster, view):
    Audience.objects.filter(pk=cluster.audience_id).update(token_version=2)
    response = client.get(f"{view}/stalls")
    assert problem(response) == (503, "view_unreachable")
    assert "being revoked" in response.json()["detail"]


def test_the_first_answer_names_what_will_not_work(api, alice, view, view_engine):
    def post(path, **body):
        return api(alice).post(f"{view}/{path}", body, format="json")

    assert [post("monitors", name=it, event_types=["*"]).status_code for it in ("注文", "配送", "注文")] == [
        201,
        201,
        409,
    ]
    url = f"{view_engine.webhook_url}/warned"
    for created in (post("webhooks", url=url), post("exports", kind="events", destination={"url": url})):
        assert "not public" in created.json()["warnings"][0]
    for depth, status in ((199, 200), (200, 400)):
        action = {"type": "set_variables", "variables": {"deep": json.loads("[" * depth + "]" * depth)}}
        view_engine.wait_for_view()
        assert post("repairs?dry_run=true", action=action, instances=["1"]).status_code == status
