"""An organization's webhooks get its events, signed and in order, and nobody else's."""

import json
import threading
from datetime import timedelta

import pytest
from cryptography.fernet import Fernet
from django.db.models.functions import Now
from django.urls import resolve
from standardwebhooks import WebhookVerificationError

from provisioning import reconciler, services
from tenants import tokens
from tenants.models import AuditEvent, Webhook, WebhookDelivery
from tenants.services.webhooks import delivery
from tenants.services.webhooks.outbox import Event, queue_events
from tests.automation import WEBHOOK, make_webhook
from tests.billing.invoice_rows import make_invoice
from tests.periodic_jobs import JOBS
from tests.provisioning.conftest import cluster_request, region
from tests.provisioning.helpers import make_due, reconcile_until_idle
from tests.receiver import receiver

__all__ = ["receiver", "region"]

pytestmark = pytest.mark.django_db

KEY = "k3" * 16


def bodies(receiver, path):
    return [json.loads(body) for at, _, body in receiver.requests if at == path]


def queue(person, count=1):
    for number in range(count):
        queue_events(Event.OPERATION_FAILED, [(person.organization.pk, {"number": number})])


def log():
    return [(it.state, it.attempts) for it in WebhookDelivery.objects.order_by("created_at")]


def test_operations_health_backups_and_invoices_arrive_signed(alice, charlie, api, region, receiver, settings):
    owner, body = api(alice), WEBHOOK | {"url": f" {receiver.url}/hidden-path\n", "events": list(Event)}
    created = owner.post("/api/v1/webhooks", body, format="json").json()
    make_webhook(charlie, url=receiver.url, events=list(Event))
    make_webhook(alice, name="other", url=receiver.url, events=["invoice.overdue"])
    pager = {"kind": "pagerduty", "routing_key": KEY, "events": ["cluster.unhealthy", "backup.failed"]}
    make_webhook(alice, name="pager", url=f"{receiver.url}/pager", is_paused=True, **pager)
    make_webhook(alice, name="chat", url=f"{receiver.url}/chat", is_paused=True, kind="teams", events=list(Event))
    cluster = services.create_cluster(actor=alice.actor, request=cluster_request()).cluster
    reconcile_until_idle(cluster)
    for query in ("?dry_run=true", ""):
        assert owner.patch(f"/api/v1/clusters/{cluster.pk}{query}", {"name": "shop"}, format="json").status_code < 300
    for region.client_failure in ("", "Cut off.", "Cut off.", "", ""):
        make_due(cluster)
        reconciler.reconcile_once(cluster.pk)
    for region.failing in ({"backup"}, set()):
        services.back_up_cluster(actor=alice.actor, cluster_id=cluster.pk)
        reconcile_until_idle(cluster)
    for change in (services.suspend_cluster, services.resume_cluster):
        change(actor=alice.actor, cluster_id=cluster.pk)
        reconcile_until_idle(cluster)
    invoice = make_invoice(alice.organization)
    delivery.deliver_due()
    messages = receiver.messages(created["secret"])
    assert [it["type"] for it in messages] == [
        *["operation.succeeded"] * 2,
        *("cluster.unhealthy", "cluster.healthy", "backup.failed", "operation.failed", "backup.completed"),
        *["operation.succeeded"] * 3,
        "invoice.issued",
    ]
    assert messages[2]["data"]["cluster"] == {"id": str(cluster.pk), "name": "shop", "stage": "dev"}
    assert messages[-1]["data"]["invoice"]["total"] == invoice.total
    shown = owner.get("/api/v1/webhooks").text + str(list(AuditEvent.objects.values()))
    assert "hidden-path" not in shown
    assert created["secret"] not in shown
    assert KEY not in shown

    Webhook.objects.update(is_paused=False)
    delivery.deliver_due()
    assert [(it["event_action"], it["dedup_key"].rpartition("/")[0]) for it in bodies(receiver, "/pager")] == [
        (action, f"flowplane/{cluster.pk}/{it}") for it in ("cluster", "backup") for action in ("trigger", "resolve")
    ]
    cards = [it["attachments"][0]["content"] for it in bodies(receiver, "/chat")]
    assert (len(cards), cards[2]["body"][0]["inlines"][0]["text"]) == (len(messages), "Cluster unhealthy: shop")
    pages = {resolve(it["actions"][0]["url"].removeprefix(settings.PUBLIC_URL)).url_name for it in cards}
    assert pages == {"cluster", "cluster_backups", "operation", "invoice"}


def test_an_eleventh_webhook_needs_a_deletion_first(alice, charlie, api):
    def create(person):
        return api(person).post("/api/v1/webhooks", WEBHOOK, format="json")

    first, *_ = (make_webhook(alice, name=f"hook-{number}") for number in range(10))

    assert "can have 10 webhooks" in create(alice).text
    assert create(charlie).status_code == 201
    api(alice).delete(f"/api/v1/webhooks/{first.pk}")
    assert create(alice).status_code == 201


def test_a_test_at_pagerduty_is_resolved_after_retry_after(alice, api, browser, receiver):
    def throttle(handler):
        handler.wfile.write(b"HTTP/1.0 429 Slow down\r\nRetry-After: 600\r\n\r\n")

    console = browser(alice)
    path = console.post("/webhooks", WEBHOOK | {"url": receiver.url, "kind": "pagerduty", "routing_key": KEY}).url
    for wrong in (
        {"url": f"{receiver.url}/b"},
        {"kind": "slack"},
        {"routing_key": "a"},
        {"events": ["invoice.issued"]},
    ):
        assert api(alice).patch(f"/api/v1{path}", wrong, format="json").status_code == 400
    receiver.answers["/"] = throttle
    console.post(f"{path}/test")
    delivery.deliver_due()
    assert WebhookDelivery.objects.get(due_at__gt=Now() + timedelta(minutes=1)).event == "webhook.test_ended"
    receiver.answers.clear()
    console.post(path, WEBHOOK | {"name": "pager", "url": ""})
    delivery.deliver_due()
    assert [it["event_action"] for it in bodies(receiver, "/")] == ["resolve", "trigger", "resolve", "resolve"]
    assert len({it["dedup_key"] for it in bodies(receiver, "/")}) == 1


@pytest.mark.parametrize("ending", ["webhook", "subscription", "cluster"])
def test_no_new_key_or_deletion_leaves_an_incident_open(alice, api, region, receiver, ending):
    def list_open():
        delivery.deliver_due()
        last = {(it["routing_key"], it["dedup_key"]): it["event_action"] for it in bodies(receiver, "/")}
        return [key for (key, _), action in last.items() if action == "trigger"]

    pager = make_webhook(alice, url=receiver.url, kind="pagerduty", routing_key=KEY, events=["cluster.unhealthy"])
    owner, path = api(alice), f"/api/v1/webhooks/{pager.pk}"
    cluster = services.create_cluster(actor=alice.actor, request=cluster_request()).cluster
    reconcile_until_idle(cluster)
    for region.client_failure in ("", "Cut off.", "Cut off."):
        make_due(cluster)
        reconciler.reconcile_once(cluster.pk)
    assert list_open() == [KEY]
    owner.patch(path, {"routing_key": KEY.upper()}, format="json")
    assert len(owner.get("/api/v1/webhooks").json()["items"]) == 1
    assert list_open() == [KEY.upper()]
    if ending == "subscription":
        owner.patch(path, {"events": ["backup.failed"]}, format="json")
    else:
        assert owner.delete(path if ending == "webhook" else f"/api/v1/clusters/{cluster.pk}").status_code < 300
    assert (list_open(), Webhook.objects.filter(is_retired=True).count()) == ([], 0)


def test_saving_probes_with_secret_headers_that_follow_to_no_other_host(alice, api, browser, receiver):
    def probe():
        delivery.deliver_due()
        return log(), [receiver.requests[-1][1].get(it) for it in ("authorization", "x-key")]

    console, receiver.answers = browser(alice), {"/": 404, "/new": 400}
    given = {"kind": "slack", "url": receiver.url.replace("//", "//a:b@"), "headers": "X-Key: hush"}
    path = console.post("/webhooks", WEBHOOK | given).url
    assert probe() == ([("failed", 1)], ["Basic YTpi", "hush"])
    shown = console.get(path).text + api(alice).get(f"/api/v1{path}").text + str(list(AuditEvent.objects.values()))
    assert ("status 404" in shown, "x-key" in shown, "hush" in shown) == (True, True, False)
    moved = {"url": receiver.url.replace("127.0.0.1", "localhost")}
    assert "again" in api(alice).patch(f"/api/v1{path}", moved, format="json").text
    console.post(path, WEBHOOK | {"url": f"{receiver.url}/new", "removes_headers": "on"})
    assert probe() == ([("delivered", 1)], [None, None])


def test_retries_keep_order_and_id_and_end(alice, receiver, django_assert_num_queries):
    def retry(status, **changes):
        receiver.answers["/"] = status
        WebhookDelivery.objects.filter(data__number=0).update(due_at=Now(), **changes)
        delivery.deliver_due()
        return log()

    make_webhook(alice, url=receiver.url)
    queue(alice, 2)
    assert retry(503, attempts=9, refusals=4) == [("pending", 10), ("pending", 0)]
    with django_assert_num_queries(1):
        assert not JOBS["webhooks"].is_due()
    assert retry(404) == [("failed", 11), ("pending", 1)]
    assert receiver.requests[0][1]["webhook-id"] == receiver.requests[1][1]["webhook-id"]
    assert retry(503, refusals=0, created_at=Now() - timedelta(days=2))[0] == ("failed", 12)


def test_a_retry_waits_as_long_as_the_receiver_asks(alice, receiver):
    receiver.answers["/"] = lambda it: it.wfile.write(b"HTTP/1.1 429 Busy\r\nRetry-After: 500\r\n\r\n")
    make_webhook(alice, url=receiver.url)
    queue(alice)
    delivery.deliver_due()
    waiting = WebhookDelivery.objects.get()
    assert waiting.due_at - waiting.created_at >= timedelta(seconds=500)


def test_slow_receivers_delay_nobody_else(alice, charlie, receiver, monkeypatch):
    monkeypatch.setattr(delivery, "MAX_REQUESTS", 1)
    arrived = threading.Semaphore(0)
    receiver.answers = {
        "/slow": lambda _: 200 if all(arrived.acquire(timeout=10) for _ in range(3)) else 500,
        "/": lambda _: arrived.release(),
    }
    make_webhook(charlie, url=f"{receiver.url}/slow")
    Webhook.objects.update(is_slow=True)
    make_webhook(alice, url=receiver.url)
    queue(charlie)
    queue(alice, 3)
    delivery.deliver_due()
    assert log() == [("delivered", 1)] * 4


def test_the_console_tests_rotates_pauses_and_deletes(alice, browser, receiver, settings, monkeypatch):
    console = browser(alice)
    first = console.post("/webhooks", WEBHOOK | {"url": receiver.url}).context["secret"]
    path = f"/webhooks/{Webhook.objects.get().pk}"
    second = console.post(f"{path}/rotate-secret").context["secret"]
    assert "whsec_" not in console.post(f"{path}/rotate-secret").text, "a reload"
    settings.MASTER_KEYS = [Fernet.generate_key(), *settings.MASTER_KEYS]
    tokens.rotate_signing_key()
    settings.MASTER_KEYS = settings.MASTER_KEYS[:1]
    receiver.answers["/"] = 500
    console.post(f"{path}/test")
    delivery.deliver_due()
    assert (log(), receiver.messages(first)[0]["type"]) == ([("delivered", 1), ("failed", 1)], "webhook.test")
    assert "status 500" in console.get(path).text
    assert "Failing" in console.get("/webhooks").text

    console.post(path, WEBHOOK | {"url": "", "is_paused": "on"})
    queue(alice, 3)
    monkeypatch.setattr(delivery, "MAX_DELIVERIES", 2)
    delivery.trim_logs()
    assert not JOBS["webhooks"].is_due()
    console.post(path, WEBHOOK | {"url": f"{receiver.url}/new"})
    Webhook.objects.update(overlap_ends_at=Now())
    delivery.deliver_due()
    assert [it["data"].get("number") for it in receiver.messages(second)] == [None, 1, 2]
    with pytest.raises(WebhookVerificationError):
        receiver.messages(first)
    console.post(f"{path}/delete")
    assert log() == []


def test_subscribing_needs_the_right_to_the_data(alice, bob, api, bearer):
    program = bearer(alice, "webhooks:write", "clusters:read")
    invoices = make_webhook(alice, name="books", events=["invoice.issued"])
    assert program.patch(f"/api/v1/webhooks/{invoices.pk}", WEBHOOK, format="json").status_code == 403
    for events, status in (
        (["invoice.issued"], 403),
        (["other"], 400),
        ([], 400),
        (["backup.failed"], 201),
        (["backup.failed"], 409),
    ):
        assert program.post("/api/v1/webhooks", WEBHOOK | {"events": events}, format="json").status_code == status
    bob.membership.role, bob.membership.limits = "admin", {"clusters": [], "stages": ["dev"]}
    bob.membership.save()
    assert api(bob).post("/api/v1/webhooks", WEBHOOK, format="json").status_code == 403
