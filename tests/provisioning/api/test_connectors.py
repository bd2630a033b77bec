"""The switch, secrets and webhooks, through the console and the REST API."""

import pytest

from provisioning.models import Cluster
from tenants.models import AuditEvent
from tests.conftest import set_role
from tests.console.pages import text_of
from tests.views import make_webhook_model, view_engine

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.engine, pytest.mark.django_db]

SETTINGS = {
    "context": "orders",
    "auth.type": "APIKEY",
    "auth.apiKey": "secrets.SHOP_KEY",
    "auth.apiKeyLocator": "=request.params.key",
}


def test_a_team_gives_a_webhook_its_secret_and_closes_it_again(view_engine, cluster, api, browser, alice):
    def call(key):
        return view_engine.request("POST", "/inbound/orders", "no token", params={"key": key}).status_code

    view_engine.serve(cluster)
    view, client, pages = f"/clusters/{cluster.pk}/view", api(alice), browser(alice)
    model = make_webhook_model("orders", SETTINGS)
    view_engine.command("deployments", files={"resources": ("model.bpmn", model)})
    assert "The secret SHOP_KEY is missing" in text_of(pages, f"{view}/connectors")

    refused = pages.post(f"{view}/secrets/new", {"name": "SHOP KEY", "value": "first-word"})
    assert (refused.status_code, "first-word" in refused.text) == (422, False)
    page = pages.post(f"{view}/secrets/new", {"name": "SHOP_KEY", "value": "first-word"}, follow=True).text
    assert ("/inbound/orders" in page, "first-word" in page, call("first-word")) == (True, False, 200)
    assert client.put(f"/api/v1{view}/secrets/SHOP_KEY", {"value": " next-word"}, format="json").status_code == 204
    assert (call("first-word"), call(" next-word")) == (401, 200)
    for path, status in (("secrets/SHOP_KEY/delete", 503), ("connectors/off", 404)):
        assert text_of(pages, f"{view}/{path}")
        pages.post(f"{view}/{path}")
        assert call(" next-word") == status

    set_role("flowplane_system")
    assert [it.changes for it in AuditEvent.objects.filter(action__contains="connector")] == [{}] * 4


def test_a_team_sees_where_a_secret_was_masked_and_marks_it_as_a_setting(view_engine, cluster, api, browser, alice):
    def echo():
        return view_engine.request("POST", "/inbound/shop-4711-eu", "no token", json=["shop-4711-eu"]).json()

    view_engine.serve(cluster)
    view = f"/clusters/{cluster.pk}/view"
    pages = browser(alice)
    settings = {"context": "{{secrets.PROJECT}}", "responseBodyExpression": "=request.body"}
    view_engine.command("deployments", files={"resources": ("model.bpmn", make_webhook_model("echo", settings))})
    secret = {"name": "PROJECT", "value": "shop-4711-eu"}
    pages.post(f"{view}/connectors/on")
    pages.post(f"{view}/secrets/new", secret)
    assert echo() == ["***"]
    assert "body</span> of 1 call" in text_of(pages, f"{view}/connectors")
    assert "Setting, not masked" in pages.post(f"{view}/secrets/new", secret | {"is_setting": "on"}, follow=True).text
    assert echo() == ["shop-4711-eu"]

    Cluster.objects.filter(pk=cluster.pk).update(release="1.7.0")
    assert pages.post(f"{view}/secrets/new", secret).status_code == 302
    refusal = api(alice).put(f"/api/v1{view}/secrets/PROJECT", {"value": "a", "is_setting": True}, format="json")
    assert "1.8.0" in refusal.json()["detail"]


def test_a_team_switches_agents_apart_from_the_other_connectors(view_engine, cluster, api, browser, alice):
    view_engine.serve(cluster)
    view = f"/clusters/{cluster.pk}/view"
    pages = browser(alice)
    pages.post(f"{view}/connectors/on")
    assert "Switch agents off" in text_of(pages, f"{view}/connectors")

    assert "Switch agents on" in pages.post(f"{view}/connectors/agents/off", follow=True).text

    switch = api(alice).get(f"/api/v1{view}/connectors").json()
    assert (switch["is_enabled"], switch["runs_agents"]) == (True, False)
    assert "let it finish its conversations" in text_of(pages, f"{view}/connectors/agents/on")
    assert "Switch agents off" in pages.post(f"{view}/connectors/agents/on", follow=True).text
