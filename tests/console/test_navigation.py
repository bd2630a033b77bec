"""The tabs and their rows show where a page belongs, and offer only what a role can open."""

import re
from html import unescape

import pytest
from django.urls import reverse

from console.navigation.tables import CLUSTER_TABS, ORGANIZATION_TABS
from console.urls import urlpatterns
from embedded.setup import CHECKOUT
from provisioning import selectors
from provisioning.backends.engine.view import ViewClient
from tenants.roles import Role
from tests.console.pages import page, text_of
from tests.factories import make_person
from tests.provisioning.rows import make_healthy


def rows_in(html):
    """Return each row's links as address, mark of the current one, and title. A menu has no address."""
    rows = re.findall(r'<nav class="(?:tabs|tab-pages)".*?</nav>', html, re.DOTALL)
    assert len(rows) <= 2
    return [re.findall(r'(?:href="([^"]+)"|<summary)( aria-current="\w+")?>([^<]*\w)', row) for row in rows]


def test_each_page_marks_its_place_in_every_row(browser, alice, orders):
    session, cluster_id = browser(alice), orders.row.pk
    places = {
        page("cluster", cluster_id): "Processes > Overview",
        page("view_alert_history", cluster_id): "Problems > Alert history",
        page("view_instance", cluster_id, 1): "Processes > All instances",
        page("view_webhook_new", cluster_id): "Settings > Integrations > Alert channels",
        page("credentials", cluster_id): "Settings > Connect and credentials > Credentials",
        page("cluster_operations", cluster_id): "Activity > Changes > Operations",
        page("backups"): "Clusters > Backups",
        page("invoices"): "Billing > Invoices",
        page("plan"): "Billing > Plan",
        page("operation", orders.current_operation_id): "Activity > Operations",
        page("account_close"): "Your data",
        reverse("usersessions_list"): "Security > Sessions",
    }
    for url, place in places.items():
        marked = [title for row in rows_in(session.get(url).text) for _, is_current, title in row if is_current]
        assert " > ".join(marked) == place


def test_every_page_of_the_view_has_a_tab():
    starts = tuple(start for tab in CLUSTER_TABS for it in tab.pages for start in (it.url_name, *it.also))
    without_tab = ("view_count_", "view_download", "view_find", "view_matches", "view_overview")
    without_tab += ("view_summary", "view_capacity", "view_saved_views")
    names = [it.name for it in urlpatterns if it.name.startswith("view_")]
    assert [name for name in names if not name.startswith(starts + without_tab)] == []


@pytest.mark.parametrize(
    ("query", "name"),
    [("manage backups", "cluster_backups"), ("models change log", "view_changes"), ("instances timers", "view_timers")],
)
def test_the_finder_knows_a_page_by_its_former_tab(browser, alice, orders, query, name):
    found = browser(alice).get(page("find"), {"q": query}, headers={"HX-Request": "true"})
    assert f'href="{page(name, orders.row.pk)}"' in found.text


def test_the_manual_names_the_ways_that_the_tabs_have():
    pages = [(tab.title, it.section, it.title) for tab in (*CLUSTER_TABS, *ORGANIZATION_TABS) for it in tab.pages]
    ways = {tuple(filter(None, it)) for it in pages} | {(tab, section) for tab, section, _ in pages}
    titles = {title for way in ways for title in way[1:]}
    wrong = []
    for folder in ("start", "build", "run", "integrate", "billing"):
        for file in (CHECKOUT / "docs" / folder).glob("*.md"):
            for text in re.findall(r"\*[^*]+\*(?: > \*[^*]+\*)+", " ".join(file.read_text().split())):
                way = tuple(text.strip("*").split("* > *"))
                if way[-1] in titles and way not in ways:
                    wrong.append(f"{file.name}: {text}")
    assert wrong == []


@pytest.mark.product
@pytest.mark.parametrize("role", [Role.BILLING, Role.VIEWER])
def test_no_link_leads_to_a_refusal(browser, acorn, orders, role):
    session, seen = browser(make_person(acorn, role=role)), set()
    pending = {page("clusters"), page("cluster", orders.row.pk), page("notifications")}
    while pending:
        seen.add(url := pending.pop())
        response = session.get(url)
        assert response.status_code not in (403, 404), url
        pending |= {unescape(link[0]) for row in rows_in(response.text) for link in row if link[0]} - seen
    assert page("cluster_size", orders.row.pk) in seen


def test_a_page_does_not_wait_for_its_counts(browser, alice, orders, monkeypatch):
    session, count = browser(alice), page("view_count_problems", orders.row.pk)
    assert text_of(session, count) == ""
    make_healthy(orders.row)
    monkeypatch.setattr(ViewClient, "__init__", lambda *_, **__: pytest.fail("The page has asked the engine."))
    assert f'hx-get="{count}"' in text_of(session, page("cluster_size", orders.row.pk))


def test_the_account_turns_a_clusters_mails_on_and_off(browser, alice, orders):
    session = browser(alice)
    for wanted, button in (("true", "Turn mails off"), ("false", "Turn mails on")):
        form = {"from_account": "", "is_subscribed": wanted}
        response = session.post(page("view_alert_mails", orders.row.pk), form, follow=True)
        assert (response.redirect_chain, button in response.text) == ([(page("notifications"), 302)], True)
        assert selectors.gets_alert_mails(alice.actor, orders.row.pk) is (wanted == "true")
