"""A task worker sees tasks and their own account, and nothing else. test_access.py tries every route."""

import re

import pytest

from console.notifications.sources import SOURCES, waiting_tasks
from provisioning.models import Cluster
from provisioning.services.closing.requests import close
from tenants.models import Organization, OutgoingMail
from tenants.roles import Role
from tests.architecture.conftest import rolled_back
from tests.factories import make_person

pytestmark = [pytest.mark.product, pytest.mark.django_db]


@pytest.fixture
def worker(resources):
    Cluster.objects.filter(pk=resources.cluster.pk).update(endpoint_grpc="")
    return make_person(resources.owner.organization, role=Role.TASK_WORKER)


def test_no_page_links_to_one_that_refuses_and_a_worker_can_leave(worker, browser):
    session, queue = browser(worker), ["/"]
    for link in queue:
        response = session.get(link, follow=True)
        assert response.status_code not in (403, 404), link
        found = set(re.findall(r'(?:<a [^>]*href|hx-get)="(/(?!manual|status)[^"#]*)', response.text))
        queue += found - set(queue)
    (leave,) = (it for it in queue if it.endswith("/remove"))
    assert session.post(leave)["Location"] == "/"
    assert not worker.user.memberships.exists()


def test_no_notification_mail_or_reason_of_the_organization_reaches_a_worker(alice, worker, browser):
    assert [source for source, permission in SOURCES if permission in worker.actor.permissions] == [waiting_tasks]
    with rolled_back():
        Organization.objects.update(suspension_reason="Unpaid")
        text = browser(worker).get("/", follow=True).text
        assert "has suspended" in text
        assert "Unpaid" not in text
    close(actor=alice.actor, kind="organization", typed_name="Acorn")
    assert OutgoingMail.objects.filter(user=alice.user).exists()
    assert not OutgoingMail.objects.filter(user=worker.user).exists()
