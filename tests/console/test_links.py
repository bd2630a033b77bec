"""Links and open tabs keep working after a person switches organizations."""

from __future__ import annotations

import re

import pytest

from provisioning.models import Cluster
from provisioning.selectors import ClusterView
from tenants.auth import ORGANIZATION_KEY
from tenants.models import Organization
from tests.conftest import WebClient
from tests.console.test_changes import text_of
from tests.console.test_pages import Browser, page
from tests.factories import Person, make_credential, make_invitation, make_membership, make_organization
from tests.provisioning.rows import make_backup


@pytest.fixture
def elsewhere(browser: Browser, alice: Person) -> WebClient:
    """Alice as a viewer in a second organization named Acorn."""
    other, session = make_organization(name="Acorn"), browser(alice)
    make_membership(other, user=alice.user, role="viewer")
    session.post(page("organization_switch"), {"organization": other.pk})
    return session


@pytest.mark.parametrize("name", ["cluster", "cluster_delete", "operation", "backup", "api_credential"])
def test_a_link_leads_into_its_organization(
    elsewhere: WebClient, alice: Person, orders: ClusterView, name: str
) -> None:
    ids = {
        "operation": orders.current_operation_id,
        "backup": make_backup(orders.row).pk,
        "api_credential": make_credential(alice, scopes=["clusters:read"]).credential.pk,
    }
    text = text_of(elsewhere, page(name, ids.get(name, orders.row.pk)))
    assert "You are now in the organization" in text
    assert f"<strong>Acorn (owner, {alice.organization.pk.hex[:6]})" in text
    assert elsewhere.session[ORGANIZATION_KEY] == str(alice.organization.pk)


def test_a_refresh_works_and_switches_nothing(elsewhere: WebClient, alice: Person, orders: ClusterView) -> None:
    assert elsewhere.get(page("cluster_live", orders.row.pk), headers={"HX-Request": "true"}).status_code == 200
    assert elsewhere.session[ORGANIZATION_KEY] != str(alice.organization.pk)


def test_the_role_in_the_links_organization_counts(
    browser: Browser, acorn: Organization, charlie: Person, orders: ClusterView
) -> None:
    make_membership(acorn, user=charlie.user, role="viewer")
    assert browser(charlie).post(page("cluster_suspend", orders.row.pk), {"generation": 1}).status_code == 403


def test_a_form_acts_where_it_was_opened(
    elsewhere: WebClient, browser: Browser, alice: Person, charlie: Person, wish: dict[str, str]
) -> None:
    (wish["in_organization"],) = re.findall(
        r'"in_organization" value="(.+?)"', text_of(browser(alice), page("cluster_new"))
    )
    assert browser(charlie).post(page("cluster_new"), wish).status_code == 404
    elsewhere.post(page("cluster_new"), wish)
    assert Cluster.objects.get().organization == alice.organization


@pytest.mark.parametrize("has_switched_back", [False, True])
def test_a_button_is_judged_by_the_role_in_its_organization(
    elsewhere: WebClient, alice: Person, orders: ClusterView, has_switched_back: bool
) -> None:
    backup = make_backup(orders.row)
    if has_switched_back:
        elsewhere.post(page("organization_switch"), {"organization": alice.organization.pk})
    elsewhere.post(page("backup_drill", backup.pk))
    assert Cluster.objects.filter(drill_of=backup).exists()


def test_the_members_page_acts_where_it_was_opened(elsewhere: WebClient, browser: Browser, alice: Person) -> None:
    invitation, _ = make_invitation(alice.organization)
    action = page("invitation_revoke", invitation.pk)
    form = text_of(browser(alice), page("members")).partition(action)[2].partition("</form>")[0]
    elsewhere.post(action, dict(re.findall(r'name="(.+?)" value="(.+?)"', form)))
    invitation.refresh_from_db()
    assert invitation.revoked_at
