"""The finder shows what the user may open in the current organization, and nothing else."""

from __future__ import annotations

import re
from html import unescape

import pytest

from provisioning import services
from provisioning.domain.spec import ClusterRequest
from provisioning.services import access
from tenants.roles import Role
from tests.console.conftest import REGION
from tests.console.pages import page
from tests.factories import make_credential, make_person
from tests.provisioning.rows import make_backup


def found(session, query, **parameters):
    response = session.get(page("find"), {"q": query, **parameters}, headers={"HX-Request": "true"})
    assert response.status_code == 200
    return [unescape(url) for url in re.findall(r'<li><a href="([^"]+)"', response.content.decode())]


def test_names_and_pages_are_found_by_parts_of_their_words(browser, alice, orders):
    session = browser(alice)
    members = f"{page('members')}?organization={alice.organization.pk}"
    assert found(session, "ORD")[0] == page("cluster", orders.row.pk)
    assert found(session, "back ord") == [page("cluster_backups", orders.row.pk)]
    assert found(session, "members") == found(session, alice.user.email) == [members]
    assert found(session, "sessions") == ["/accounts/sessions/"]


def test_pages_are_found_by_other_words_for_them(browser, alice, orders):
    session = browser(alice)
    assert found(session, "docs") == [page("manual", "docs/index.md")]
    assert found(session, "MFA") == ["/accounts/2fa/"]
    assert found(session, "attention") == found(session, "problems")[:1] == [page("view_attention", orders.row.pk)]


def test_the_pages_of_the_open_cluster_come_before_the_organizations(browser, alice, orders):
    assert found(browser(alice), "backups", cluster=orders.row.pk)[0] == page("cluster_backups", orders.row.pk)


def test_ids_are_found_only_in_their_own_organization(browser, alice, charlie, orders):
    own, other = browser(alice), browser(charlie)
    credential = make_credential(alice, scopes=["clusters:read"]).credential
    ids = {
        "cluster": orders.row.pk,
        "operation": orders.current_operation_id,
        "backup": make_backup(orders.row).pk,
        "api_credential": credential.pk,
    }
    for name, value in ids.items():
        assert found(own, f" {value} ") == [page(name, value)]
        assert found(other, value) == []
    assert found(own, credential.client_id) == [page("api_credential", credential.pk)]
    assert found(other, credential.client_id) == found(other, "orders") == []


def test_it_says_when_it_leaves_out_the_views_of_older_clusters(browser, alice, orders, monkeypatch):
    monkeypatch.setattr("console.views.finder._MAX_SEARCHED_VIEWS", 1)
    session = browser(alice)
    assert "an older cluster" not in session.get(page("find"), {"q": "parcel"}).text
    services.create_cluster(actor=alice.actor, request=ClusterRequest("tills", "dev", REGION, "small", "stable"))
    answer = session.get(page("find"), {"q": "parcel"}).text
    assert ("an older cluster" in answer, answer.count("/view/matches"), str(orders.row.pk) in answer) == (
        True,
        1,
        False,
    )


def test_the_oldest_cluster_is_found_among_more_than_the_matches_shown(browser, alice, orders, monkeypatch):
    monkeypatch.setattr("console.views.finder._MAX_MATCHES", 1)
    newer = services.create_cluster(
        actor=alice.actor, request=ClusterRequest("tills", "dev", REGION, "small", "stable")
    )
    session, oldest = browser(alice), orders.row.pk
    credential = access.create_credential(actor=alice.actor, cluster_id=oldest, name="worker").credential
    assert found(session, "") == [page("cluster", newer.cluster_id)]
    assert found(session, "orders") == found(session, oldest) == [page("cluster", oldest)]
    assert found(session, "back ord") == found(session, "backups", cluster=oldest) == [page("cluster_backups", oldest)]
    assert found(session, credential.pk) == [page("credential", oldest, credential.pk)]


def test_a_role_finds_nothing_that_it_cannot_open(browser, acorn, alice, orders):
    session = browser(make_person(acorn, role=Role.BILLING))
    credential = make_credential(alice, scopes=["clusters:read"]).credential
    for query in ("credentials", "audit", "new cluster", credential.pk, credential.client_id):
        assert found(session, query) == []


def test_without_javascript_each_cluster_is_searched_by_a_link(browser, alice, orders):
    text = browser(alice).get(page("find"), {"q": "a parcel"}).text
    assert f'href="{page("view_find", orders.row.pk)}?q=a%20parcel">Search the processes of orders' in text


@pytest.mark.parametrize("query", ["<b>tea</b>", "x" * 5000])
def test_without_a_match_the_page_says_what_to_type(browser, alice, query):
    text = browser(alice).get(page("find"), {"q": query}).content.decode()
    assert "Try a part of a name, or a whole ID." in text
    assert "<b>" not in text
