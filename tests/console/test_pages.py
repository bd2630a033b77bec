"""Access to every page, for each role and for members of other organizations."""

from __future__ import annotations

from uuid import uuid4

import pytest
from django.urls import reverse

from console.csp import POLICY
from console.urls import urlpatterns
from provisioning.selectors import ClusterDetail
from tenants.models import Organization
from tenants.roles import Role
from tenants.services import groups
from tenants.services.scim_tokens import create_token
from tests.automation import make_login, make_rule, make_webhook
from tests.billing.invoice_rows import make_invoice
from tests.conftest import WebClient
from tests.console.pages import Browser, page
from tests.factories import Person, make_credential, make_membership, make_organization, make_person, make_user
from tests.provisioning.rows import make_backup
from tests.sign_in.saml_provider import make_domain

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
    "cluster_sleep_calendar",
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
@pytest.mark.parametrize("name", CLUSTER_WRITE_PAGES)
def test_only_writers_open_the_pages_that_change_a_cluster(
    browser: Browser, acorn: Organization, alice: Person, orders: ClusterDetail, role: Role, status: int, name: str
) -> None:
    reader = alice if role is Role.OWNER else make_person(acorn, role=role)
    assert browser(reader).get(page(name, orders.row.pk)).status_code == status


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


@pytest.mark.product
def test_another_organizations_objects_return_404(
    browser: Browser, alice: Person, charlie: Person, orders: ClusterDetail
) -> None:
    outsider = browser(charlie)
    credential = make_credential(alice, scopes=["clusters:read"]).credential
    values = {
        "cluster_id": orders.row.pk,
        "operation_id": orders.current_operation_id,
        "backup_id": make_backup(orders.row).pk,
        "credential_id": credential.pk,
        "membership_id": alice.membership.pk,
        "hook_id": make_webhook(alice).pk,
        "login_id": make_login(alice).pk,
        "rule_id": make_rule(alice, credential).pk,
        "maintenance_id": uuid4(),
        "secret_id": uuid4(),
        "closure_id": uuid4(),
        "invitation_id": uuid4(),
        "invoice_id": make_invoice(alice.organization).pk,
        "token": "not-a-token",
        "process_id": "order-fulfilment",
        "monitor_id": "orders",
        "key": 1,
        "action": "retry",
        "webhook_id": "wh_1",
        "delivery_id": 1,
        "erasure_id": "er_1",
        "export_id": "ex_1",
        "source_id": "so_1",
        "secret_name": "TOKEN",
        "draft_id": "dr_1",
        "wait_key": 1,
        "verb": "complete",
        "domain_id": make_domain(alice.organization).pk,
        "scim_token_id": create_token(actor=alice.actor, name="directory")[0].pk,
        "group_id": groups.create_group(actor=alice.actor, name="sales").pk,
        "name": "no-such-page",
    }
    visited = set()
    for pattern in urlpatterns:
        needed = pattern.pattern.converters
        if not needed:
            continue
        url = reverse(f"console:{pattern.name}", kwargs={name: values[name] for name in needed})
        statuses = {outsider.get(url).status_code, outsider.post(url).status_code}
        assert statuses <= {404, 405}, (pattern.name, statuses)
        assert 404 in statuses
        visited.add(pattern.name)
    assert {"cluster", "operation", "backup", "credential", "cluster_delete", "member_remove"} <= visited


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
