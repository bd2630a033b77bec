"""A cluster's sources and sender keys through the REST API and the console, with a real engine behind them."""

import re

import pytest

from embedded.http_client import wait_for
from provisioning.models import Cluster
from tenants.models import AuditEvent
from tenants.roles import Role
from tests.conftest import set_role
from tests.console.pages import text_of
from tests.factories import make_person
from tests.views import view_engine, write_certificate

__all__ = ["view_engine"]

pytestmark = [pytest.mark.django_db, pytest.mark.engine]


@pytest.fixture
def sources(cluster, view_engine):
    """The address of the cluster's page. The REST route has /api/v1 before it."""
    view_engine.serve(cluster)
    view_engine.delete_sources()
    return f"/clusters/{cluster.pk}/view/sources"


def assert_audited_by_id(source_id):
    set_role("flowplane_system")
    events = dict(AuditEvent.objects.filter(action__contains=".source_").values_list("action", "changes"))
    assert events == {f"cluster.source_{verb}": {"source": [None, source_id]} for verb in ("created", "deleted")}


def test_a_program_manages_a_source(sources, view_engine, bearer, alice):
    client, sources = bearer(alice, "clusters:read", "workflows:read", "workflows:write"), f"/api/v1{sources}"
    body = {"kind": "messages", "kafka": view_engine.kafka, "topics": ["orders"], "message": {"name": "paid"}}
    for wrong in ({"kind": "mail"}, {"topics": []}, {"kafka": {}}, {"message": {"time_to_live_seconds": 0}}):
        assert client.post(sources, body | wrong, format="json").status_code == 400
    created = client.post(sources, body, format="json")
    source = created.json()
    assert (created.status_code, source["start"], source["message"]["name"]) == (201, "latest", "paid")
    listed = client.get(sources)
    assert [it["id"] for it in listed.json()["items"]] == [source["id"]]
    assert "hidden" not in created.text + listed.text
    assert [client.delete(f"{sources}/{it}").status_code for it in ("..", *[source["id"]] * 2)] == [404, 204, 404]
    assert_audited_by_id(source["id"])


def test_a_member_adds_a_source_reads_its_error_and_removes_it(sources, view_engine, browser, bob):
    client, viewer = browser(bob), browser(make_person(bob.organization, role=Role.VIEWER))
    assert ["Read messages" in text_of(it, sources) for it in (client, viewer)] == [True, False]
    form = view_engine.kafka | {"tls": "on", "topics": "orders , payments", "start": "latest"}
    form |= {"correlation_key": " = data.order.id", "time_to_live_seconds": "3600"}
    new = f"{sources}/new?kind=messages"
    refused = client.post(new, form | {"correlation_key": "order"})
    assert (refused.status_code, "must be subject" in refused.text, form["password"] in refused.text) == (
        422,
        True,
        False,
    )
    assert [it.post(new, form).status_code for it in (viewer, client)] == [403, 302]

    html = wait_for(lambda: text if "Failing" in (text := text_of(client, sources)) else None, seconds=60, what="It")
    expected = "Messages from orders, payments", "is not public", ">data.order.id<", "1 hour", "TLS, SASL PLAIN"
    assert [text for text in expected if text not in html] == []
    (source_id,) = set(re.findall("so_[0-9a-f]{16}", html))
    removal = f"{sources}/{source_id}/delete"
    assert "stops reading" in text_of(client, removal)
    assert [it.post(removal).status_code for it in (viewer, client)] == [403, 302]
    assert client.get(removal).status_code == 404
    assert_audited_by_id(source_id)


def test_a_member_replaces_and_removes_credentials(sources, view_engine, cluster, browser, api, alice, tmp_path):
    def read():
        return api(alice).get(f"/api/v1{sources}").json()["items"][0]

    client, (chain, key) = browser(alice), (it.read_text() for it in write_certificate(tmp_path))
    server = view_engine.kafka["bootstrap_servers"]
    form = {"bootstrap_servers": server, "tls": "on", "topics": "orders", "start": "earliest"}
    oauth = {"oauth_token_url": f"https://{server}/token", "oauth_client_id": "a", "oauth_client_secret": "hidden-word"}
    refused = client.post(f"{sources}/new", form | oauth | {"client_certificate": key}).text
    words = "must be PEM", " open><summary>OAuth", "hidden-word", "PRIVATE KEY"
    assert [it in refused for it in words] == [True, True, False, False]
    assert client.post(f"{sources}/new", form | oauth | {"client_certificate": chain + key}).status_code == 302
    assert re.search("SASL OAUTHBEARER.*Valid until 20", text_of(client, sources), re.DOTALL)

    edit = f"{sources}/{read()['id']}/edit"
    aws = {"aws_access_key_id": "a", "aws_secret_access_key": "b", "aws_region": " EU-West-1"}
    assert client.post(edit, form | aws | {"removed": "client_certificate"}).status_code == 302
    assert list(read()["kafka"].values()) == [server, True, "AWS_MSK_IAM", "eu-west-1"]
    changed = api(alice).patch(f"/api/v1{sources}/{read()['id']}", {"kafka": oauth}, format="json")
    assert changed.json()["kafka"]["oauth_token_origin"] == f"https://{server}"

    set_role("flowplane_system")
    Cluster.objects.filter(pk=cluster.pk).update(release="1.6.0")
    assert "Upgrade the cluster to 1.7.0" in client.post(f"{sources}/new", form | oauth).text
    assert client.post(f"{sources}/new", form | view_engine.kafka).status_code == 302


def test_an_earlier_release_is_told_to_upgrade(cluster, browser, api, alice):
    Cluster.objects.filter(pk=cluster.pk).update(release="1.5.0")
    sources, sentence = f"/clusters/{cluster.pk}/view/sources", "Upgrade the cluster to 1.6.0"
    html = text_of(browser(alice), sources)
    assert (sentence in html, "Read events" in html) == (True, False)
    problem = api(alice).get(f"/api/v1{sources}").json()
    assert (problem["code"], sentence in problem["detail"]) == ("no_view", True)


def test_a_member_manages_a_sender_key_that_is_shown_once(sources, view_engine, browser, api, bob):
    client, keys = browser(bob), sources.replace("sources", "sender-keys")
    page = client.post(f"{keys}/new", {"name": "<b>shop"})
    key = page.context["key"]
    assert f"/view/v1/events?access_token={key['secret']}" in page.text
    assert "no-store" in page.headers["Cache-Control"]
    assert "has this name already" in client.post(f"{keys}/new", {"name": "<b>shop"}).text
    path = f"{keys}/{key['id']}"
    assert client.post(f"{path}/edit", {"name": "<b>store"}).status_code == 302
    assert api(bob).patch(f"/api/v1{path}", {"is_paused": True}, format="json").json()["name"] == "<b>store"
    html = client.get(keys).text + client.get(f"{path}/delete").text
    assert [it in html for it in ("&lt;b&gt;store", "Resume", "<b>store", key["secret"])] == [True, True, False, False]
    assert [client.post(f"{path}/delete").status_code for _ in range(2)] == [302, 404]
    set_role("flowplane_system")
    events = AuditEvent.objects.filter(action__contains=".sender_key_")
    assert [it.changes for it in events] == [{"sender_key": [None, key["id"]]}] * 4
