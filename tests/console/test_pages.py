"""What pages show to each role. tests/architecture/test_access.py tries every route."""

from __future__ import annotations

from uuid import uuid4

import pytest
from django.urls import reverse

from console.csp import POLICY
from provisioning.selectors import ClusterDetail
from tenants.models import Organization
from tenants.roles import Role
from tests.conftest import WebClient
from tests.console.pages import Browser, page
from tests.factories import Person, make_membership, make_organization, make_person, make_user
from tests.provisioning.rows import make_backup

CLUSTER_PAGES = (
    "cluster",
    "cluster_live",
    "cluster_maintenance",
    "cluster_nodes",
    "cluster_size",
    "cluster_operations",
    "cluster_connect",
    "cluster_connect_live",
    "cluster_backups",
)
CLUSTER_WRITE_PAGES = (
    "cluster_settings",
    "cluster_suspension_schedule",
    "cluster_sleep_when_unused",
    "cluster_suspend",
    "cluster_resume",
    "cluster_revoke-access",
    "cluster_resize",
    "cluster_upgrade",
    "cluster_downgrade",
)
# tests/architecture/test_task_worker.py covers the remaining role.
READERS = [role for role in Role if role is not Role.TASK_WORKER]
ORGANIZATION_PAGES = ("clusters", "backups", "operations", "members", "organization", "notifications")


@pytest.mark.parametrize("role", READERS)
def test_every_role_can_view_organization_pages(
    browser: Browser, acorn: Organization, alice: Person, orders: ClusterDetail, role: Role
) -> None:
    session = browser(alice if role is Role.OWNER else make_person(acorn, role=role))
    for name in ORGANIZATION_PAGES:
        assert session.get(page(name)).status_code == 200, name


@pytest.mark.parametrize("role", READERS)
def test_every_role_can_view_cluster_pages(
    browser: Browser, acorn: Organization, alice: Person, orders: ClusterDetail, role: Role
) -> None:
    session = browser(alice if role is Role.OWNER else make_person(acorn, role=role))
    for name in CLUSTER_PAGES:
        assert session.get(page(name, orders.row.pk)).status_code == 200, name


@pytest.mark.parametrize(
    ("role", "status"), [(Role.OWNER, 200), (Role.ADMIN, 200), (Role.DEVELOPER, 200), (Role.VIEWER, 403)]
)
def test_only_writers_open_the_pages_that_change_a_cluster(
    browser: Browser, acorn: Organization, alice: Person, orders: ClusterDetail, role: Role, status: int
) -> None:
    reader = browser(alice if role is Role.OWNER else make_person(acorn, role=role))
    for name in CLUSTER_WRITE_PAGES:
        assert reader.get(page(name, orders.row.pk)).status_code == status, name


@pytest.mark.parametrize(("role", "status"), [(Role.OWNER, 200), (Role.ADMIN, 200), (Role.DEVELOPER, 403)])
def test_only_owner_and_admin_open_deletion_and_audit(
    browser: Browser, acorn: Organization, alice: Person, orders: ClusterDetail, role: Role, status: int
) -> None:
    reader = browser(alice if role is Role.OWNER else make_person(acorn, role=role))
    backup = make_backup(orders.row)
    assert reader.get(page("cluster_delete", orders.row.pk)).status_code == status
    assert reader.get(page("backup_delete", backup.pk)).status_code == status
    assert reader.get(page("backup_restore", backup.pk)).status_code == status
    assert reader.get(page("operation_force", orders.current_operation_id)).status_code == status
    assert reader.get(page("audit")).status_code == status


def test_a_viewer_sees_no_change_buttons(browser: Browser, acorn: Organization, orders: ClusterDetail) -> None:
    reader = browser(make_person(acorn, role=Role.VIEWER))
    for url in (page("clusters"), page("cluster", orders.row.pk), page("credentials", orders.row.pk)):
        text = reader.get(url).content.decode()
        assert "New cluster" not in text
        assert "Suspend" not in text
        assert "Create credential" not in text
        assert "Cancel operation" not in text


def test_polling_a_deleted_cluster_redirects_to_the_list(browser: Browser, alice: Person) -> None:
    response = browser(alice).get(page("cluster_live", uuid4()))
    assert response.status_code == 404
    assert response.headers["HX-Redirect"] == page("clusters")
    assert response.content == b""


def test_anonymous_users_are_redirected_to_sign_in(client: WebClient) -> None:
    response = client.get(page("clusters"))
    assert response.status_code == 302
    assert response.headers["Location"] == f"{reverse('account_login')}?next={page('clusters')}"


def test_a_user_without_an_organization_is_redirected_to_create_one(client: WebClient) -> None:
    client.force_login(make_user())
    assert client.get(page("home"), follow=True).redirect_chain[-1][0] == page("organization_new")
    assert client.get(page("clusters")).headers["Location"] == page("organization_new")


def test_every_page_sends_the_strict_policy(browser: Browser, client: WebClient, alice: Person) -> None:
    for response in (
        client.get(reverse("account_login")),
        browser(alice).get(page("clusters")),
        client.get("/no/such/page"),
    ):
        assert response.headers["Content-Security-Policy"] == POLICY
        assert "unsafe" not in POLICY
        text = response.content.decode()
        assert " style=" not in text
        assert " onclick=" not in text


def test_pages_load_no_external_resources(browser: Browser, alice: Person) -> None:
    text = browser(alice).get(page("clusters")).content.decode()
    assert 'src="http' not in text
    assert 'href="http' not in text


def test_organization_pages_are_not_stored_in_shared_caches(browser: Browser, alice: Person) -> None:
    assert "private" in browser(alice).get(page("clusters")).headers["Cache-Control"]


def test_switching_shows_the_other_organization(browser: Browser, alice: Person, orders: ClusterDetail) -> None:
    other = make_organization(name="Cedar")
    make_membership(other, user=alice.user, role=Role.VIEWER.value)
    session = browser(alice)
    session.post(page("organization_switch"), {"organization": str(other.pk)})
    assert "No clusters yet" in session.get(page("clusters")).content.decode()


@pytest.mark.parametrize("choice", ["", "nonsense"])
def test_switching_to_an_invalid_id_shows_an_error(browser: Browser, alice: Person, choice: str) -> None:
    response = browser(alice).post(page("organization_switch"), {"organization": choice}, follow=True)
    assert "Unknown organization" in response.content.decode()


def test_switching_without_a_membership_returns_404(browser: Browser, alice: Person, birch: Organization) -> None:
    assert browser(alice).post(page("organization_switch"), {"organization": str(birch.pk)}).status_code == 404
