"""A cluster's alerts through the REST API and the console, with a real engine behind them."""

import re

import pytest

from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster
from tenants.models import AuditEvent
from tenants.roles import Role
from tests.architecture.conftest import fingerprint_rows
from tests.conftest import set_role
from tests.console.pages import text_of
from tests.factories import make_person, unique
from tests.views import view_engine
from tests.waiting import wait_until

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.django_db, pytest.mark.engine]


@pytest.fixture
def view(cluster, view_engine):
    """The address of the cluster's view pages. The REST routes have /api/v1 before it."""
    view_engine.serve(cluster)
    return f"/clusters/{cluster.pk}/view"


def events():
    set_role("flowplane_system")
    return dict(AuditEvent.objects.filter(action__regex="webhook|delivery").values_list("action", "changes"))


def assert_audited_by_id(webhook_id):
    actions = "webhook_created", "webhook_tested", "delivery_replayed", "webhook_deleted"
    assert events() == {f"cluster.{action}": {"webhook": [None, webhook_id]} for action in actions}


def test_a_program_manages_a_webhook(view, view_engine, bearer, alice):
    client, view = bearer(alice, "clusters:read", "workflows:read", "workflows:write"), f"/api/v1{view}"
    body = {"url": view_engine.webhook_url, "reasons": ["no_worker"], "processes": ["orders"]}
    created = client.post(f"{view}/webhooks", body, format="json")
    webhook = created.json()
    assert (created.status_code, created["Cache-Control"], webhook["secret"][:6]) == (201, "no-store", "whsec_")
    assert (webhook["reasons"], webhook["processes"]) == (["no_worker"], ["orders"])
    assert client.post(f"{view}/webhooks", body, format="json").status_code == 409
    refused = client.post(f"{view}/webhooks", {"url": view_engine.webhook_url.replace("https", "http")}, format="json")
    assert (refused.status_code, refused.json()["detail"]) == (400, "The URL must begin with https://.")
    assert not re.search("whsec_|hidden", client.get(f"{view}/webhooks").content.decode())

    delivery = client.post(f"{view}/webhooks/{webhook['id']}/test").json()
    assert "not public" in wait_until(lambda: client.get(f"{view}/deliveries/{delivery['id']}").json()["error"])
    replayed = client.post(f"{view}/deliveries/{delivery['id']}/replay").json()
    assert (replayed["id"] > delivery["id"], replayed["message_id"]) == (True, delivery["message_id"])
    assert client.post(f"{view}/deliveries/latest/replay").status_code == 400
    assert client.post(f"{view}/alert-mails", {"is_subscribed": True}, format="json").status_code == 403
    assert [client.delete(f"{view}/webhooks/{it}").status_code for it in ("..", *[webhook["id"]] * 2)] == [
        404,
        204,
        404,
    ]
    assert_audited_by_id(webhook["id"])


def test_a_member_follows_an_alert_to_a_webhook(view, view_engine, browser, bob):
    client, alerts, process = browser(bob), f"{view}/alerts", unique("orders")
    view_engine.deploy(process)
    view_engine.start(process)
    view_engine.fail_job(process)
    refused = client.post(f"{alerts}/webhooks/new", {"url": view_engine.webhook_url.replace("localhost", "127.0.0.1")})
    assert (refused.status_code, "is not public" in refused.text) == (422, True)
    form = {"url": view_engine.webhook_url, "name": "<Ops>", "reasons": ["incident"], "processes": f"other, {process}"}
    created = client.post(f"{alerts}/webhooks/new", form)
    assert (created["Cache-Control"], "whsec_" in created.text) == ("no-store", True)
    (webhook_id,) = set(re.findall("wh_[0-9a-f]+", created.text))

    html = wait_until(lambda: "is not public" in (text := text_of(client, alerts)) and text)
    assert "out of boxes" in text_of(client, f"{alerts}/history")
    assert re.match('<span class="waits">[1-9]', text_of(client, f"{view}/counts/problems"))
    for text in ("&lt;Ops&gt;", f"Incidents in other, {process}", "Alert opened", "Try now"):
        assert text in html
    assert not re.search("whsec_|/hidden", html)
    assert 'id="deliveries" aria-labelledby="deliveries-title" hx-swap-oob' in (
        client.get(alerts, headers={"HX-Request": "true"}).text
    )
    viewer = browser(make_person(bob.organization, role=Role.VIEWER))
    assert not re.search("Add webhook|Add Slack|Send a test|Try now", text_of(viewer, alerts))
    before = fingerprint_rows(bob.organization)
    changes = [re.search(r'action="([^"]+/replay)"', html)[1], f"{alerts}/webhooks/{webhook_id}/test"]
    changes.append(f"{alerts}/webhooks/{webhook_id}/delete")
    assert [viewer.post(address).status_code for address in changes] == [403] * 3
    assert fingerprint_rows(bob.organization) == before
    assert "cannot undo" in text_of(client, changes[-1])
    assert [client.post(address).status_code for address in changes] == [302] * 3
    assert client.get(changes[-1]).status_code == 404
    assert_audited_by_id(webhook_id)


def test_a_member_adds_changes_tests_and_deletes_pagerduty(view, view_engine, browser, bob):
    client, alerts, key = browser(bob), f"{view}/alerts", "k3" * 16
    assert "new?to=pagerduty" in text_of(client, alerts)
    assert client.get(f"{alerts}/webhooks/new?to=fax").status_code == 404
    new, form = f"{alerts}/webhooks/new?to=pagerduty", {"url": view_engine.webhook_url, "name": "Pager"}
    refused = client.post(new, form | {"routing_key": f"{key}0"}).text
    assert "32 characters" in refused
    created = client.post(new, form | {"routing_key": key})
    assert created.context["webhook"]["probe"]["detail"] in created.text
    channel = f"{alerts}/webhooks/{created.context['webhook']['id']}"
    assert client.post(f"{channel}/edit", {"name": "On call"}).status_code < 400
    client.post(f"{channel}/test")
    html = wait_until(lambda: "is not public" in (text := text_of(client, alerts)) and text)
    assert ("On call (PagerDuty)" in html, "Test resolved" in html) == (True, True)
    assert not re.search(f"{key}|whsec_", refused + created.text + html + text_of(client, f"{channel}/edit"))
    assert "On call" not in client.post(f"{channel}/delete", follow=True).text


def test_a_viewer_turns_mails_on_and_off_even_without_a_view(cluster, browser, api, alice):
    Cluster.objects.filter(pk=cluster.pk).update(lifecycle=Lifecycle.SUSPENDED)
    viewer, view = make_person(alice.organization, role=Role.VIEWER), f"/clusters/{cluster.pk}/view"
    client, mails = browser(viewer), f"/api/v1{view}/alert-mails"
    html = text_of(client, f"{view}/alerts")
    assert ("Turn mails on" in html, "This cluster is suspended" in html) == (True, True)
    assert "Turn mails off" in client.post(f"{view}/alerts/mails", {"is_subscribed": "true"}, follow=True).text
    assert [api(person).get(mails).json()["is_subscribed"] for person in (viewer, alice)] == [True, False]
    assert api(viewer).post(mails, {"is_subscribed": False}, format="json").status_code == 200
    assert "Turn mails on" in text_of(client, f"{view}/alerts")
