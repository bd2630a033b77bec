"""Limits, pauses and removals through the REST API and the console, with a real engine behind them."""

import pytest

from console.workflows.controls import LimitsForm
from embedded.http_client import wait_for
from provisioning.models import Cluster
from tenants.models import AuditEvent
from tests.conftest import set_role
from tests.console.pages import text_of
from tests.views import view_engine

__all__ = ["view_engine"]

pytestmark = [pytest.mark.product, pytest.mark.django_db, pytest.mark.engine]
SCOPES = "clusters:read", "workflows:read", "workflows:write"


@pytest.fixture
def view(cluster, view_engine):
    """The address of the cluster's pages. The REST routes have /api/v1 before it."""
    view_engine.serve(cluster)
    return f"/clusters/{cluster.pk}/view"


def test_limits_change_only_with_the_right_to_delete(view, bearer, browser, alice):
    url, body = f"/api/v1{view}/limits", {"chain_steps": 20_000}
    assert bearer(alice, *SCOPES).patch(url, body, format="json").status_code == 403
    client = bearer(alice, *SCOPES, "clusters:delete")
    assert client.patch(url, {"chain_steps": 0}, format="json").status_code == 400
    assert client.patch(url, body, format="json").json()["chain_steps"] == 20_000
    assert 'value="20000"' in text_of(browser(alice), f"{view}/limits/change")

    browser(alice).post(f"{view}/limits/change", {"instance_megabytes": "100 MB"})

    limits = client.get(url).json()
    assert (limits["instance_megabytes"], limits["chain_steps"]) == (100, None)


@pytest.mark.parametrize(
    ("text", "value"), [("2.000", 2000), ("2,000", 2000), (" 2 000 mb", 2000), ("2,5", "refused"), ("1 GB", "refused")]
)
def test_a_limit_is_read_as_people_type_it(text, value):
    form = LimitsForm({"instance_megabytes": text})
    assert (form.cleaned_data["instance_megabytes"] if form.is_valid() else "refused") == value


def test_a_member_pauses_a_process_and_cancels_only_the_instances_shown(view, view_engine, browser, api, bob):
    view_engine.deploy("zählen")
    client, shown = browser(bob), view_engine.start("zählen")
    assert "stand still" in text_of(client, f"{view}/pause-process?name=zählen")
    assert "Resume process" in client.post(f"{view}/pause-process?name=zählen", follow=True).text
    assert "This process is paused" in text_of(client, f"{view}/processes/zählen")
    assert "workers get none" in text_of(client, f"{view}/jobs")
    wait_for(lambda: "Stands still" in text_of(client, f"{view}/instances") or None, seconds=60, what="The list")
    assert client.get(f"{view}/pause-process?name=zahlen").status_code == 404
    page = client.get(url := f"{view}/cancel-instances?name=zählen")
    assert "Cancel 1 instance?" in page.text
    assert shown in page.text
    later = view_engine.start("zählen")

    client.post(url, {"preview_id": page.context["preview"]["preview_id"]})

    assert api(bob).post(f"/api/v1{view}/processes/zählen/cancellation?dry_run=true").json()["samples"] == [later]
    assert api(bob).post(f"/api/v1{view}/processes/zählen/resume").json()["is_paused"] is False
    set_role("flowplane_system")
    assert dict(AuditEvent.objects.filter(action__regex="process|instances").values_list("action", "changes")) == {
        "cluster.process_paused": {},
        "cluster.instances_cancelled": {"count": [None, 1]},
        "cluster.process_resumed": {},
    }


def test_messages_are_deleted_by_their_exact_name(view, view_engine, browser, api, bob):
    for name in ("paid ", "paid ", "paid"):
        view_engine.command("messages/publication", {"name": name, "timeToLive": 600_000})
    assert "Delete 2 messages?" in text_of(browser(bob), f"{view}/delete-messages?name=paid%20")
    assert browser(bob).get(f"{view}/delete-messages?name=paid&correlation_key=1").status_code == 400

    assert api(bob).post(f"/api/v1{view}/messages/deletion", {"name": "paid "}, format="json").json()["count"] == 2

    assert [it["name"] for it in api(bob).get(f"/api/v1{view}/limits").json()["use"]["messages"]] == ["paid"]


def test_a_team_sees_what_takes_the_quota_for_documents_and_frees_it(view, view_engine, browser, api, alice):
    client, rest = browser(alice), api(alice)
    for name, size in (("small", 1), ("a, b", 2000), ("c", 5)):
        view_engine.command(f"documents?documentId={name}", files={"file": (f"<b>{name}.pdf", bytes(size))})
    assert rest.patch(f"/api/v1{view}/limits", {"document_count": 3}, format="json").status_code == 200
    assert all(it in text_of(client, f"{view}/limits") for it in ("3 documents", "documents is nearly used up"))
    wait_for(lambda: "3 documents" in rest.get(f"/api/v1{view}/stalls").text or None, seconds=60, what="The stall")
    assert [it["id"] for it in rest.get(f"/api/v1{view}/documents").json()["items"]] == ["a, b", "c", "small"]
    page = client.get(f"{view}/documents?name=SMALL").text
    assert ("&lt;b&gt;small.pdf" in page, "c.pdf" in page) == (True, False)
    assert "2 documents" in client.post(f"{view}/erasures/new", {"documents": "a, b\r\n\r\n c"}).text
    assert "Delete 1 document?" in client.post(url := f"{view}/documents/delete", {"id": "a, b"}).text

    assert "deleted 1 document" in client.post(url, {"id": "a, b", "confirmed": "yes"}, follow=True).text
    deleted = rest.post(f"/api/v1{view}/documents/deletion", {"ids": ["a, b", "c", "small"]}, format="json")

    assert (deleted.json()["count"], rest.get(f"/api/v1{view}/limits").json()["use"]["documents_size"]) == (2, 0)
    rest.patch(f"/api/v1{view}/limits", {"document_count": None}, format="json")


def test_an_earlier_release_is_told_to_upgrade(view, cluster, api, bob):
    Cluster.objects.filter(pk=cluster.pk).update(release="1.6.0")
    for response in (api(bob).get(f"/api/v1{view}/limits"), api(bob).post(f"/api/v1{view}/processes/orders/pause")):
        assert "Upgrade the cluster to 1.7.0" in response.json()["detail"]
