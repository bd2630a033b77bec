"""Mails about a cluster that needs attention, from the observation to the mail."""

from dataclasses import replace
from datetime import timedelta

import pytest
from django.conf import settings
from django.core import mail as django_mail
from django.db.models import F
from django.db.models.functions import Now

from common.errors import NotFound, NotPermitted
from provisioning import reconciler, selectors, services
from provisioning.models import AlertSubscription, Cluster
from provisioning.services.notifications import alert_mails
from tenants import mail
from tenants import services as tenancy
from tenants.actor import PrincipalKind
from tenants.models import AuditEvent, Membership, OutgoingMail, User
from tests.conftest import web_role
from tests.provisioning.conftest import cluster_request, make_clusters

pytestmark = pytest.mark.django_db

NEEDS_ATTENTION = "The cluster “R&D” has a problem"
WELL_AGAIN = "The cluster “R&D” has recovered"


@pytest.fixture
def cluster(region, alice, bob):
    cluster_id = services.create_cluster(actor=alice.actor, request=cluster_request(name="R&D")).cluster_id
    for _ in range(5):
        observe()
    services.set_alert_mails(actor=bob.actor, cluster_id=cluster_id, is_subscribed=True)
    return Cluster.objects.get(pk=cluster_id)


def observe():
    Cluster.objects.update(due_at=Now())
    reconciler.process_due()


def deliver():
    django_mail.outbox.clear()
    for row in OutgoingMail.objects.exclude(due_at=None):
        mail.deliver(row.pk)
    return [message.subject for message in django_mail.outbox]


def report(region, attention, *, minutes_later=0):
    """Let the view report a number, and queue what is due."""
    AlertSubscription.objects.update(mailed_at=F("mailed_at") - timedelta(minutes=minutes_later))
    region.attention = attention
    observe()
    return alert_mails.queue_due_mails()


def test_a_subscriber_is_told_once_with_the_clusters_name_and_one_link(region, cluster, bob):
    assert report(region, 0) == 0
    assert (report(region, 7), deliver()) == (1, [NEEDS_ATTENTION])
    (message,) = django_mail.outbox
    assert message.to == [bob.user.email]
    links = [word for word in message.body.split() if "://" in word]
    assert links == [f"{settings.PUBLIC_URL}/clusters/{cluster.pk}/view/attention"]
    # A view that has just started cannot tell, and an alert that closes before an older one is no news.
    assert [report(region, number, minutes_later=600) for number in (7, None, 6)] == [0, 0, 0]
    assert (report(region, 0), deliver()) == (1, [WELL_AGAIN])
    for body in (message.body, django_mail.outbox[0].body):
        assert (links[0] in body, "R&D" in body, "{" in body) == (True, True, False)
    assert report(region, 0, minutes_later=600) == 0


def test_a_cluster_that_went_back_to_a_release_without_a_view_causes_no_mail(cluster):
    Cluster.objects.update(attention=7, release="1.3.0")
    assert alert_mails.queue_due_mails() == 0


def test_mails_keep_their_distance(region, cluster):
    assert report(region, 7) == 1
    assert [report(region, 0, minutes_later=14), report(region, 8, minutes_later=2)] == [0, 0]
    assert [report(region, 8, minutes_later=223), report(region, 8, minutes_later=1)] == [0, 1]
    assert [report(region, 0), report(region, 0, minutes_later=15)] == [0, 1]
    assert [report(region, 9, minutes_later=14), report(region, 9, minutes_later=1)] == [0, 1]


def test_a_delayed_mail_is_dropped_when_a_later_one_contradicts_it(region, cluster):
    report(region, 7)
    report(region, 0, minutes_later=15)
    assert deliver() == [WELL_AGAIN]


@pytest.mark.parametrize("change", ["unsubscribed", "left", "billing", "deactivated", "closing", "suspended"])
def test_mails_end_with_their_reason(region, cluster, alice, bob, change):
    report(region, 7)
    if change == "unsubscribed":
        services.set_alert_mails(actor=bob.actor, cluster_id=cluster.pk, is_subscribed=False)
    elif change == "left":
        tenancy.leave_organization(actor=bob.actor)
    elif change == "billing":
        Membership.objects.filter(user=bob.user).update(role="billing")
    elif change == "deactivated":
        User.objects.filter(pk=bob.user.pk).update(is_active=False)
    elif change == "closing":
        User.objects.filter(pk=bob.user.pk).update(closes_at=Now())
    else:
        services.suspend_cluster(actor=alice.actor, cluster_id=cluster.pk)
    assert (deliver(), report(region, 0, minutes_later=15)) == ([], 0)


def test_only_a_member_subscribes_and_only_for_themselves(cluster, alice, bob, charlie):
    services.set_alert_mails(actor=bob.actor, cluster_id=cluster.pk, is_subscribed=True)
    assert AuditEvent.objects.filter(action="cluster.alert_mails_started").count() == 1
    assert [selectors.gets_alert_mails(person.actor, cluster.pk) for person in (alice, bob)] == [False, True]
    with pytest.raises(NotFound):
        services.set_alert_mails(actor=charlie.actor, cluster_id=cluster.pk, is_subscribed=True)
    program = replace(alice.actor, kind=PrincipalKind.CREDENTIAL)
    with pytest.raises(NotPermitted, match="webhook"):
        services.set_alert_mails(actor=program, cluster_id=cluster.pk, is_subscribed=True)
    with web_role():
        assert not AlertSubscription.objects.exists()


def test_an_idle_cluster_with_subscribers_is_observed_sooner(cluster, acorn):
    make_clusters(acorn, 1)
    Cluster.objects.update(due_at=Now() + timedelta(minutes=3), observed_at=Now() - timedelta(minutes=1))
    assert alert_mails.enqueue_unobserved() == 0
    Cluster.objects.update(observed_at=Now() - timedelta(minutes=3))
    assert alert_mails.enqueue_unobserved() == 1
    assert list(Cluster.objects.due()) == [cluster]
