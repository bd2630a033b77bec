"""A task worker sees tasks and their own account, and nothing else. The routes come from the URL resolver."""

import re

import pytest

from console.notifications.sources import SOURCES
from provisioning.models import Cluster
from provisioning.services.closing.requests import close
from tenants.models import Organization, OutgoingMail
from tenants.roles import Role
from tests.architecture.bodies import body_of
from tests.architecture.conftest import fingerprint_rows, rolled_back
from tests.architecture.routes import all_routes
from tests.conftest import set_role
from tests.factories import make_person

pytestmark = [pytest.mark.product, pytest.mark.django_db]

# Public, or about the person's own account.
NOT_THE_ORGANIZATIONS = re.compile(
    r"/(accounts|operator|manual|closures|status|oauth|stripe|static|\.well-known|mailbox|healthz|readyz|metrics)\b"
    r"|/organizations/(new|switch)$|/invitations/<str:token>|/placement$"
    r"|/api/v1/(me\b|organizations$|openapi|trust/|invitations/accept)"
)
# These may answer, but not with anything else of the organization.
OPEN = re.compile(r"^/$|^/tasks$|^/forms/|^/notifications|/view/(counts/)?tasks\b")


@pytest.fixture
def worker(resources):
    Cluster.objects.filter(pk=resources.cluster.pk).update(endpoint_grpc="")
    return make_person(resources.owner.organization, role=Role.TASK_WORKER)


def test_every_other_route_refuses_and_none_shows_or_changes_anything(resources, worker, api, browser):
    rest, session, before = api(worker), browser(worker), fingerprint_rows(worker.organization)
    private = resources.private_values - {worker.organization.name, resources.cluster.name, resources.ids["cluster_id"]}
    findings = []
    for route in (it for it in all_routes() if not NOT_THE_ORGANIZATIONS.match(it.pattern)):
        address = route.address(resources.ids_for(route.pattern))
        for method in route.methods:
            with rolled_back():
                if route.pattern.startswith("/api/"):
                    response = getattr(rest, method)(address, body_of(method, route, resources), format="json")
                else:
                    response = getattr(session, method)(address, {"q": "orders"})
                set_role("flowplane_system")
                is_refused = response.status_code in (403, 405)
                if method != "get" and not is_refused:
                    assert fingerprint_rows(worker.organization) == before, route.pattern
                # A button's refusal is a message on the next page.
                is_refused |= (method, response.status_code) == ("post", 302)
            shown = [it for it in private if it.encode() in response.content and it not in address]
            if shown or not (is_refused or OPEN.search(route.pattern)):
                findings.append((method, route.pattern, response.status_code, shown))
    assert not findings, "\n".join(map(str, findings))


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
    assert not worker.actor.permissions & {permission for _, permission in SOURCES}
    with rolled_back():
        Organization.objects.update(suspension_reason="Unpaid")
        text = browser(worker).get("/", follow=True).text
        assert "has suspended" in text
        assert "Unpaid" not in text
    close(actor=alice.actor, kind="organization", typed_name="Acorn")
    assert OutgoingMail.objects.filter(user=alice.user).exists()
    assert not OutgoingMail.objects.filter(user=worker.user).exists()
