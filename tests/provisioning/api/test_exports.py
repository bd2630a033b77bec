"""A cluster's exports through the REST API and the console, with a real engine behind them."""

import re

import pytest

from embedded.http_client import wait_for
from provisioning.models import Cluster
from tenants.models import AuditEvent
from tenants.roles import Role
from tests.conftest import set_role
from tests.console.pages import text_of
from tests.factories import make_person
from tests.views import view_engine

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.django_db, pytest.mark.engine]

SCOPES = "clusters:read", "workflows:read", "workflows:write"


@pytest.fixture
def exports(cluster, view_engine):
    """The address of the cluster's page. The REST route has /api/v1 before it."""
    view_engine.serve(cluster)
    view_engine.delete_exports()
    return f"/clusters/{cluster.pk}/view/exports"


def assert_audited_by_id(export_id):
    set_role("flowplane_system")
    events = dict(AuditEvent.objects.filter(action__contains="export").values_list("action", "changes"))
    assert events == {f"cluster.export_{verb}": {"export": [None, export_id]} for verb in ("created", "deleted")}


def test_a_program_manages_an_export(exports, view_engine, bearer, alice):
    client, exports = bearer(alice, *SCOPES), f"/api/v1{exports}"
    body = {"kind": "search", "destination": view_engine.destination}

    def create(**changes):
        return client.post(exports, body | changes, format="json")

    refused = create(includes_variables=True)
    assert (refused.status_code, "variables:read" in refused.text) == (403, True)
    assert create(destination=view_engine.destination | {"port": 1}).status_code == 400
    assert "Give either" in create(destination={"url": view_engine.webhook_url}).json()["detail"]
    created = create()
    export = created.json()
    assert (created.status_code, created["Cache-Control"], export["includes_variables"]) == (201, "no-store", False)
    assert create().status_code == 409
    listed = client.get(exports)
    assert [it["id"] for it in listed.json()["items"]] == [export["id"]]
    assert "hidden" not in created.text + listed.text
    assert [client.delete(f"{exports}/{it}").status_code for it in ("..", *[export["id"]] * 2)] == [404, 204, 404]
    assert_audited_by_id(export["id"])


def test_a_program_changes_an_export_unless_another_was_first(exports, view_engine, bearer, alice, cluster):
    client, export_id = bearer(alice, *SCOPES), view_engine.add_export()["export_id"]
    path, body = f"/api/v1{exports}/{export_id}", {"destination": {"api_key": "hidden-too"}, "is_paused": True}
    guard = {"If-Match": f"W/{client.get(path)['ETag']}"}
    changed, stale = (client.patch(path, body, format="json", headers=guard) for _ in range(2))
    assert (changed.json()["state"], changed["ETag"]) == ("paused", client.get(path)["ETag"])
    assert (stale.status_code, stale.json()["code"]) == (412, "stale_generation")
    assert client.patch(path, {"includes_variables": True}, format="json").status_code == 403
    assert [client.delete(path, headers={"If-Match": it}).status_code for it in ('"a"', "", "é")] == [412, 400, 400]
    set_role("flowplane_system")
    assert AuditEvent.objects.get(action="cluster.export_changed").changes == {"export": [None, export_id]}

    Cluster.objects.filter(pk=cluster.pk).update(release_id="1.6.0")
    for refused in (client.get(path), client.patch(path, body, format="json"), client.delete(path, headers=guard)):
        assert "Upgrade the cluster to 1.7.0" in refused.json()["detail"]
    assert client.delete(path, headers={"If-Match": "*"}).status_code == 204


def test_a_member_sets_an_export_up_reads_its_error_and_removes_it(exports, view_engine, browser, bob):
    client, viewer = browser(bob), browser(make_person(bob.organization, role=Role.VIEWER))
    assert ["Set up export" in text_of(it, exports) for it in (client, viewer)] == [True, False]
    form = view_engine.destination | {"index_prefix": " Orders ", "includes_variables": "on"}
    refused = client.post(f"{exports}/new", form | {"ca_certificate": "mine"})
    assert (refused.status_code, "must be PEM" in refused.text, form["api_key"] in refused.text) == (422, True, False)
    assert [it.post(f"{exports}/new", form).status_code for it in (viewer, client)] == [403, 302]

    html = wait_for(lambda: text if "Failing" in (text := text_of(client, exports)) else None, seconds=60, what="It")
    assert [text for text in ("is not public", "orders.*", "An API key", "Included") if text not in html] == []
    assert "hidden" not in html.split('id="exports"')[1].split("</section>")[0].replace('type="hidden"', "")
    assert 'id="exports" hx-swap-oob' in client.get(exports, headers={"HX-Request": "true"}).text
    (export_id,) = set(re.findall("ex_[0-9a-f]{16}", html))
    removal = f"{exports}/{export_id}/delete"
    assert "The indices stay" in text_of(client, removal)
    assert [it.post(removal).status_code for it in (viewer, client)] == [403, 302]
    assert client.get(removal).status_code == 404
    assert_audited_by_id(export_id)


def test_a_member_gives_a_search_export_an_aws_key(exports, view_engine, browser, bob):
    client = browser(bob)
    form = view_engine.destination | {"api_key": "", "aws_access_key_id": "TENANT", "aws_secret_access_key": "hid/den"}
    refused = client.post(f"{exports}/new", form)
    assert ("such as eu-central-1" in refused.text, "hid/den" in refused.text) == (True, False)
    assert client.post(f"{exports}/new", form | {"aws_region": "EU-west-1"}).status_code == 302
    html = text_of(client, exports)
    assert "An AWS key" in html
    path = f"{exports}/{re.search('ex_[0-9a-f]{16}', html)[0]}"
    assert 'value="eu-west-1"' in client.get(f"{path}/edit").text
    assert client.post(f"{path}/edit", view_engine.destination | {"aws_region": "eu-west-1"}).status_code == 302
    assert "An API key" in text_of(client, exports)
    assert client.post(f"{path}/delete").status_code == 302


def test_a_program_exports_events_and_traces(exports, view_engine, bearer, alice):
    client, exports = bearer(alice, *SCOPES), f"/api/v1{exports}"
    kafka = {"bootstrap_servers": f"localhost:{view_engine.port}", "username": "ann", "password": "hidden"}
    webhook = {"kind": "events", "destination": {"url": view_engine.webhook_url}, "types": ["incident.*"]}
    topic = {"kind": "events", "destination": {"kafka": kafka, "topic": "orders"}, "includes_history": True}
    traces = {"kind": "traces", "destination": {"url": view_engine.webhook_url, "headers": {"key": "hidden"}}}
    for wrong in ([], {}, webhook | {"kind": ["events"]}, webhook | {"sampling": 1}, traces | {"sampling": 2}):
        assert client.post(exports, wrong, format="json").status_code == 400
    created = [client.post(exports, body, format="json").json() for body in (webhook, topic, traces)]
    assert [it.get("secret", "")[:6] for it in created] == ["whsec_", "", ""]
    assert {it["probe"]["outcome"] for it in created} <= {"failed", "inconclusive"}
    assert created[0]["destination"]["format"] == "batch"
    listed = client.get(exports)
    first, second, third = listed.json()["items"]
    assert first["types"] == ["flowplane.incident.raised", "flowplane.incident.resolved"]
    assert (second["destination"]["topic"], second["includes_history"], third["sampling"]) == ("orders", True, 1)
    assert [word for word in ("hidden", "whsec_") if word in listed.text] == []


def test_a_member_sets_each_kind_up_and_sees_the_secret_once(exports, view_engine, browser, bob):
    client, url = browser(bob), view_engine.webhook_url
    webhook = {"url": url, "types": ["flowplane.incident.raised"], "processes": "a, b", "format": "single"}
    webhook["headers"] = 'export OTEL_EXPORTER_OTLP_HEADERS="Key=a%20b,Team=c=="'
    assert client.get(f"{exports}/new?to=webhook").context["form"]["format"].value() == "single"
    shown = client.post(f"{exports}/new?to=webhook", webhook).text
    (secret,) = set(re.findall('whsec_[^<"]+', shown))
    kafka = {"bootstrap_servers": f"localhost:{view_engine.port}", "tls": "on", "topic": "orders"}
    assert client.post(f"{exports}/new?to=kafka", kafka).status_code == 302
    traces = {"url": url, "format": "zipkin", "headers": "Authorization: Basic hidden==\r\n", "sampling": " 12,5 %"}
    for wrong, sentence in [({"sampling": "101"}, "from 0 to 100"), ({"headers": "topsecret"}, "Name: value")]:
        refused = client.post(f"{exports}/new?to=traces", traces | wrong).text
        assert (sentence in refused, "topsecret" in refused, "Basic" in refused) == (True, False, False)
        assert "Enter again: Headers." in refused
    traces["headers"] += "  -H 'X-Team: a' \\"
    assert client.post(f"{exports}/new?to=traces", traces).status_code == 302

    html = text_of(client, exports)
    assert ["The connection test" in it for it in (shown, html, text_of(client, exports))] == [True, True, False]
    assert [
        it
        for it in ("Single events", "key, team", "Incident raised", "a, b", "orders", "Zipkin", "12.5 %")
        if it not in html
    ] == []
    assert (secret in html, re.findall(r"\?to=(\w+)", html)) == (False, ["search", "kafka", "webhook"])
    for export_id in set(re.findall("ex_[0-9a-f]{16}", html)):
        assert "It keeps what it has" in text_of(client, f"{exports}/{export_id}/delete")
    assert client.get(f"{exports}/new?to=mail").status_code == 404


def test_release_1_6_is_offered_only_batches(exports, cluster, view_engine, browser, bearer, alice):
    Cluster.objects.filter(pk=cluster.pk).update(release="1.6.0")
    created = browser(alice).post(f"{exports}/new?to=webhook", {"url": view_engine.webhook_url}).context["export"]
    assert view_engine.read_stored("exports", created["id"])["destination"] == {"url": view_engine.webhook_url}
    body = {"kind": "events", "destination": {"url": view_engine.webhook_url, "format": "single"}}
    assert "Upgrade the cluster to 1.7.0" in bearer(alice, *SCOPES).post(f"/api/v1{exports}", body, format="json").text


def test_release_1_5_is_offered_only_the_search_server(exports, cluster, view_engine, browser, bearer, alice):
    Cluster.objects.filter(pk=cluster.pk).update(release="1.5.0")
    client, sentence = browser(alice), "Upgrade the cluster to 1.6.0"
    html = text_of(client, exports)
    assert (sentence in html, re.findall(r"\?to=(\w+)", html)) == (True, ["search"])
    assert sentence in client.get(f"{exports}/new?to=kafka").text
    body = {"kind": "events", "destination": {"url": view_engine.webhook_url}}
    problem = bearer(alice, *SCOPES).post(f"/api/v1{exports}", body, format="json").json()
    assert (problem["code"], sentence in problem["detail"]) == ("no_view", True)


@pytest.mark.parametrize("release", ["1.3.0", "1.4.0"])
def test_an_earlier_release_is_told_to_upgrade(cluster, browser, api, alice, release):
    Cluster.objects.filter(pk=cluster.pk).update(release=release)
    exports, sentence = f"/clusters/{cluster.pk}/view/exports", "Upgrade the cluster to 1.5.0"
    html = text_of(browser(alice), exports)
    assert (sentence in html, "Set up export" in html) == (True, False)
    problem = api(alice).get(f"/api/v1{exports}").json()
    assert (problem["code"], sentence in problem["detail"]) == ("no_view", True)


def open_form(client, address):
    """Return what a browser would send of an untouched form."""
    context = client.get(address).context
    return {it.name: it.value() for it in context["form"] if it.value()} | {"etag": context["etag"]}


def test_each_form_changes_only_what_a_member_touches(exports, view_engine, browser, bob):
    client, url, kafka = browser(bob), view_engine.webhook_url, view_engine.kafka
    events = {"kind": "events", "includes_history": True, "includes_variables": True, "types": ["variable.set"]}
    traces = {"kind": "traces", "sampling": 1 / 3, "destination": {"url": url, "headers": {"url": "old"}}}
    source = {"kind": "messages", "kafka": kafka, "topics": ["a", "b"], "message": {"time_to_live_seconds": 7}}
    topic, password = events | {"destination": {"kafka": kafka, "topic": "a"}}, ("hidden-word", "new")
    search = {"kind": "search", "destination": view_engine.destination}
    for place, body, typed, replacement in (
        ("exports", search, {"api_key": "new"}, ("hidden-key", "new")),
        ("exports", topic, {"password": "new"}, password),
        ("exports", events | {"destination": {"url": url}}, {"url": f"{url}2"}, (url, f"{url}2")),
        ("exports", traces, {"removed": "headers"}, ("{'url': 'old'}", "{}")),
        ("sources", source, {"password": "new"}, password),
        ("alerts/webhooks", {"url": url, "name": "Old", "processes": ["a b"]}, {"name": "New"}, ("'Old'", "'New'")),
    ):
        section = place.removeprefix("alerts/")
        created = view_engine.request("POST", f"/view/v1/{section}", json=body).json()
        address = f"{exports.removesuffix('exports')}{place}/{created['id']}"
        before, form = view_engine.read_stored(section, created["id"]), open_form(client, f"{address}/edit")
        saved, stale = (client.post(f"{address}/edit", form | typed) for _ in range(2))
        assert (saved.status_code, "Somebody has changed" in stale.text) == (302, True), body
        after = view_engine.read_stored(section, created["id"])
        assert (before.pop("changed_by"), after.pop("changed_by")) == ("client", bob.actor.principal_id)
        assert str(after | {"revision": ""}) == str(before | {"revision": ""}).replace(*replacement)
        for is_paused in ("true", "false"):
            listed = client.post(f"{address}/pause", {"is_paused": is_paused}, follow=True).text
            assert (">Paused<" in listed, f"{address}/rotate" in listed) == (is_paused == "true", "secret" in created)
        assert client.get(f"{address}/rotate").status_code == (200 if "secret" in created else 404)
        if "secret" in created:
            form = {"etag": client.get(f"{address}/rotate").context["etag"]}
            shown, _reloaded = (client.post(f"{address}/rotate", form) for _ in range(2))
            assert created["secret"] != view_engine.read_stored(section, created["id"])["secret"] in shown.text
