"""Service notices: who sees them, who is mailed, and how often."""

from datetime import timedelta
from uuid import uuid4

import pytest
from django.core.mail.backends.locmem import EmailBackend
from django.db.models.functions import Now
from django.urls import reverse

from provisioning.models import Announcement, Cluster
from provisioning.services.notifications import notice_mails
from provisioning.services.operator import notices
from tenants import mail
from tenants.admin.display import page_of
from tenants.models import AuditEvent, Membership, Organization, OutgoingMail, User
from tests.conftest import WebClient
from tests.operator_site.operators import sign_in, token_client
from tests.operator_site.pages import add, change, confirm, submit
from tests.periodic_jobs import JOBS
from tests.provisioning.conftest import make_clusters

pytestmark = pytest.mark.django_db

NOTICES = "/api/v1/operator/notices"
SHOWN = "Disks &lt;fail&gt;"


@pytest.fixture
def robot(site):
    client = token_client(site, "support")
    client.default_format = "json"
    OutgoingMail.objects.all().delete()
    return client


def publish(robot, **fields):
    url = f"{NOTICES}/{robot.post(NOTICES, {'text': 'Disks <fail>', **fields}).json()['notice']['id']}"
    assert robot.post(f"{url}/publish", {}).status_code == 200
    return url


def run_clock():
    notice_mails.queue_due_mails()
    mail.deliver_bulk()


@pytest.mark.product
def test_a_notice_is_drafted_published_and_ended(site, region, alice, bob, charlie, browser, api, mailoutbox):
    def readers():
        pages = {"team": (browser(bob), "/clusters"), "account": (browser(bob), "/accounts/email/")}
        pages |= {"other": (browser(charlie), "/clusters"), "visitor": (WebClient(), "/accounts/login/")}
        return {name for name, (client, url) in pages.items() if SHOWN in client.get(url).text}

    make_clusters(alice.organization, 2)
    assert add(site, Announcement, kind="outage", text="\u202e")
    assert not add(site, Announcement, kind="outage", text="Disks <fail>", regions=["pretend"])
    row = Announcement.objects.get()
    url = reverse("admin:provisioning_announcement_publish", args=[row.pk])
    question = site.post(url, {"sends_mail": "on"})
    assert question.context["impact"].effects == {alice.organization.pk: alice.user.email}
    run_clock()
    assert (readers(), mailoutbox, "Disks" in WebClient().get("/status").text) == (set(), [], False)

    confirm(site, url, question)
    assert "published already" in confirm(site, url, question).text
    run_clock()
    assert readers() == {"team", "account", "visitor"}
    assert [len(api(it).get("/api/v1/notices").json()["items"]) for it in (bob, charlie)] == [1, 0]
    assert "Disks <fail>" in mailoutbox[0].body

    assert not change(site, row, kind="disruption")
    Cluster.objects.update(lifecycle="deleted")  # whoever heard of the start also hears of the end
    url = reverse("admin:provisioning_announcement_update", args=[row.pk])
    submit(site, url, {"text": "Replaced.", "ends_notice": "on", "sends_mail": "on"})
    run_clock()
    assert [(it.to, it.subject.endswith("(ended)")) for it in mailoutbox] == [
        ([alice.user.email], it) for it in (False, True)
    ]
    assert readers() == set()
    site.post(f"{url}{Announcement.objects.get().updates[0]['id']}/", {"text": "Repaired."})
    assert "Repaired." in sign_in().get(page_of(row)).text
    assert SHOWN in WebClient().get("/status").text
    assert AuditEvent.objects.filter(target_id=row.pk).count() == 5


def test_a_notice_cannot_be_published_with_a_text_that_the_preview_lacked(site):
    row = Announcement.objects.create(text="Seen", is_draft=True)
    url = reverse("admin:provisioning_announcement_publish", args=[row.pk])
    question = site.post(url)
    Announcement.objects.update(text="Not seen")
    assert confirm(site, url, question).context["is_outdated"]
    assert Announcement.objects.get().is_draft


def test_a_notice_that_nobody_would_see_is_not_published(site):
    row = Announcement.objects.create(text="Late", is_draft=True, ends_at="2020-01-01T10:00Z")
    assert "already ended" in site.post(reverse("admin:provisioning_announcement_publish", args=[row.pk])).text


def test_an_earlier_announcement_stays_a_banner_for_users_until_it_ends(alice, browser, client):
    Announcement.objects.create(text="Disks <fail>")
    assert SHOWN in browser(alice).get("/clusters").text
    assert "Disks" not in client.get("/status").text + client.get("/accounts/login/").text
    assert not JOBS["notice_mails"].is_due()
    Announcement.objects.update(ends_at=Now())
    assert SHOWN not in browser(alice).get("/clusters").text


def test_a_mailing_is_queued_once_despite_a_crash(robot, monkeypatch, django_assert_max_num_queries):
    def crash(rows):
        next(rows).save()
        raise KeyboardInterrupt

    users = User.objects.bulk_create(User(email=f"{n}@example.com", is_active=n > 0) for n in range(300))
    teams = Organization.objects.bulk_create(Organization(name="Elm") for _ in users)
    Membership.objects.bulk_create(
        Membership(organization=a, user=b, role="owner") for a, b in zip(teams, users, strict=True)
    )
    Membership.objects.create(organization=teams[0], user=users[1], role="admin")
    publish(robot)
    with monkeypatch.context() as patch:
        patch.setattr(notice_mails, "queue_bulk_mail", crash)
        with pytest.raises(KeyboardInterrupt):
            notice_mails.queue_due_mails()
    for _ in range(2):
        with django_assert_max_num_queries(7):
            notice_mails.queue_due_mails()
    assert sorted(OutgoingMail.objects.values_list("address", flat=True)) == sorted(it.email for it in users[1:])


def test_bulk_mail_delays_no_other_and_is_a_backlog_only_while_it_stands_still(robot, alice, charlie, monkeypatch):
    def refuse(*_):
        raise ConnectionRefusedError

    publish(robot)
    notice_mails.queue_due_mails()
    OutgoingMail.objects.update(due_at=Now() - timedelta(hours=1))
    assert mail.deliver_overdue(20) == 0
    with monkeypatch.context() as patch:
        patch.setattr(EmailBackend, "send_messages", refuse)
        mail.deliver_bulk()
    assert sorted(mail.backlog().values_list("attempts", flat=True)) == [0, 1]
    OutgoingMail.objects.filter(attempts=1).update(sent_at=Now(), due_at=None)
    assert not mail.backlog()


def test_news_replace_an_unsent_mail_and_a_deletion_drops_it(robot, alice, mailoutbox):
    updated, deleted = publish(robot), publish(robot)
    notice_mails.queue_due_mails()
    robot.post(f"{updated}/updates", {"text": "Better."})
    robot.delete(deleted)
    run_clock()
    robot.post(f"{updated}/updates", {"text": "Quietly.", "sends_mail": False})
    run_clock()
    assert ["Better." in it.body for it in mailoutbox] == [True]


def test_the_api_previews_corrects_and_is_bounded(robot, alice, monkeypatch):
    times = {"starts_at": "2999-01-02T00:00Z", "ends_at": "2999-01-01T00:00Z"}
    for field, body in (
        ("regions", {"regions": ["moon"]}),
        ("ends_at", times),
        ("starts_at", {"starts_at": "9999-12-31T23:00Z"}),
        ("kind", {"kind": "x"}),
        ("x", {"x": 1}),
    ):
        assert robot.post(NOTICES, {"text": "a", **body}).json()["field"] == field
    url = publish(robot, starts_at=times["starts_at"])
    preview = robot.post(f"{url}/updates?dry_run=true", {"text": "Cancelled", "ends_notice": True}).json()
    assert (preview["notice"]["state"], preview["organizations"], preview["recipients"]) == ("ended", 1, 1)
    assert robot.patch(url, {"kind": "maintenance"}).json()["notice"]["state"] == "scheduled"
    (update,) = robot.post(f"{url}/updates", {"text": "a"}).json()["notice"]["updates"]
    assert robot.post(f"{url}/updates", {"text": "a"}).status_code == 409
    for limit, address in (("MAX_UPDATES", f"{url}/updates"), ("MAX_OPEN_NOTICES", NOTICES)):
        monkeypatch.setattr(notices, limit, 1)
        assert robot.post(address, {"text": "b"}).status_code == 409
    url += f"/updates/{update['id']}"
    assert robot.put(url, {"text": "c"}).json()["notice"]["updates"] == [update | {"text": "c"}]
    assert [robot.delete(url).status_code for _ in range(2)] == [200, 404]


@pytest.mark.parametrize(("role", "statuses"), [("billing", {403}), ("fleet", {201, 404})])
def test_each_change_needs_its_role(site, role, statuses):
    client, url, text = token_client(site, role), f"{NOTICES}/{uuid4()}", {"text": "a"}
    update = f"{url}/updates/{uuid4()}"
    requests = [("post", NOTICES, text), ("patch", url, text), ("delete", url, {}), ("post", f"{url}/publish", {})]
    requests += [("post", f"{url}/updates", text), ("put", update, text), ("delete", update, {})]
    assert {
        getattr(client, verb)(address, body, format="json").status_code for verb, address, body in requests
    } == statuses
