"""Links and open tabs keep working after a user switches organizations."""

from __future__ import annotations

import re

import pytest

from provisioning.models import Cluster
from provisioning.selectors import ClusterDetail
from tenants.auth import ORGANIZATION_KEY
from tenants.models import Organization
from tests.conftest import WebClient
from tests.console.pages import Browser, page, text_of
from tests.factories import Person, make_credential, make_invitation, make_membership, make_organization
from tests.provisioning.rows import make_backup


@pytest.fixture
def switched(browser: Browser, alice: Person) -> WebClient:
    """Sign Alice in as a viewer of a second organization that is also named Acorn."""
    other, session = make_organization(name="Acorn"), browser(alice)
    make_membership(other, user=alice.user, role="viewer")
    session.post(page("organization_switch"), {"organization": other.pk})
    return session


@pytest.mark.parametrize("name", ["cluster", "cluster_delete", "operation", "backup", "api_credential"])
def test_a_link_switches_to_its_organization(
    switched: WebClient, alice: Person, orders: ClusterDetail, name: str
) -> None:
    ids = {
        "operation": orders.current_operation_id,
        "backup": make_backup(orders.row).pk,
        "api_credential": make_credential(alice, scopes=["clusters:read"]).credential.pk,
    }
    text = text_of(switched, page(name, ids.get(name, orders.row.pk)))
    assert "You are now in the organization" in text
    assert f"<span>Acorn (owner, {alice.organization.pk.hex[:6]})" in text
    assert switched.session[ORGANIZATION_KEY] == str(alice.organization.pk)


def test_polling_does_not_switch_the_organization(switched: WebClient, alice: Person, orders: ClusterDetail) -> None:
    assert switched.get(page("cluster_live", orders.row.pk), headers={"HX-Request": "true"}).status_code == 200
    assert switched.session[ORGANIZATION_KEY] != str(alice.organization.pk)


def test_a_link_uses_the_role_in_its_organization(
    browser: Browser, acorn: Organization, charlie: Person, orders: ClusterDetail
) -> None:
    make_membership(acorn, user=charlie.user, role="viewer")
    assert browser(charlie).confirm(page("cluster_suspend", orders.row.pk), {"generation": 1}).status_code == 403


def test_a_form_posts_to_the_organization_it_was_opened_in(
    switched: WebClient, browser: Browser, alice: Person, charlie: Person, form_data: dict[str, str]
) -> None:
    (form_data["in_organization"],) = re.findall(
        r'"in_organization" value="(.+?)"', text_of(browser(alice), page("cluster_new"))
    )
    assert browser(charlie).confirm(page("cluster_new"), form_data).status_code == 404
    switched.confirm(page("cluster_new"), form_data)
    assert Cluster.objects.get().organization == alice.organization


@pytest.mark.parametrize("has_switched_back", [False, True])
def test_a_button_uses_the_role_in_its_organization(
    switched: WebClient, alice: Person, orders: ClusterDetail, has_switched_back: bool
) -> None:
    backup = make_backup(orders.row)
    if has_switched_back:
        switched.post(page("organization_switch"), {"organization": alice.organization.pk})
    switched.post(page("backup_drill", backup.pk))
    assert Cluster.objects.filter(drill_of=backup).exists()


def test_the_members_page_posts_to_the_organization_it_was_opened_in(
    switched: WebClient, browser: Browser, alice: Person
) -> None:
    invitation, _ = make_invitation(alice.organization)
    action = page("invitation_revoke", invitation.pk)
    form = text_of(browser(alice), page("members")).partition(action)[2].partition("</form>")[0]
    switched.post(action, dict(re.findall(r'name="(.+?)" value="(.+?)"', form)))
    invitation.refresh_from_db()
    assert invitation.revoked_at


def test_the_link_of_a_tab_names_its_organization(switched: WebClient, browser: Browser, alice: Person) -> None:
    (link,) = re.findall(r'href="([^"]+)" aria-current="page"', text_of(browser(alice), page("members")))
    assert "You are now in the organization" in text_of(switched, link)
    assert switched.session[ORGANIZATION_KEY] == str(alice.organization.pk)


def test_a_link_cannot_name_an_organization_of_others(browser: Browser, alice: Person, birch: Organization) -> None:
    for name in (birch.pk, "nonsense"):
        assert browser(alice).get(page("members"), {"organization": name}).status_code == 404
