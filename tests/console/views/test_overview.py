"""What the list, the form and the overview say about clusters before anything is changed."""

from __future__ import annotations

import re
from datetime import timedelta
from html import unescape

from django.utils import timezone

from billing.entitlements import plan_of
from billing.models import Plan, Resource
from billing.pricing.money import format_money
from billing.selectors.reports import report_usage
from provisioning import selectors, services
from provisioning.services import audit_download
from tenants.models import AuditEvent
from tenants.roles import Role
from tests.billing.rows import backdate, make_price_book, make_span
from tests.closing.steps import read_download
from tests.console.conftest import REGION
from tests.console.pages import clusters, page, size_options, text_of
from tests.factories import make_person
from tests.provisioning.rows import make_healthy


def test_the_quota_is_shown_before_the_form_is_sent(browser, alice, orders):
    session, plan = browser(alice), Plan.objects.filter(pk=plan_of(alice.organization.pk).slug)
    plan.update(max_clusters=2)
    for name in ("clusters", "cluster_new"):
        assert "1 of 2 clusters used" in text_of(session, page(name))
    assert "no room" not in text_of(session, page("cluster_new"))
    plan.update(max_clusters=1)
    assert "Your plan has no room for another cluster." in text_of(session, page("cluster_new"))
    services.request_deletion(actor=alice.actor, cluster_id=orders.row.pk)
    assert "0 of 1 cluster used" in text_of(session, page("cluster_new"))


def test_the_chosen_size_is_shown_with_its_figures(browser, alice):
    text = text_of(browser(alice), page("cluster_new") + "?size=small")
    assert size_options(text)["3 replicas"] == ["Keeps running if a node fails"]
    assert size_options(text)["1 replica"] == ["Stops while a node restarts"]
    assert "1 GiB of disk and a CPU share of 0.2. About 26,000 instances" in text


def test_a_healthy_cluster_shows_its_layout_and_no_conditions(browser, alice, orders):
    text = text_of(browser(alice), page("cluster", make_healthy(orders.row).pk))
    assert "All are healthy.<br>1 node, 1 partition." in text
    assert "Conditions" not in text


def test_a_refresh_replaces_each_live_part_of_the_page(browser, alice, orders):
    session = browser(alice)
    parts = re.findall(r' id="(live-\w+)"', text_of(session, page("cluster", orders.row.pk)))
    assert parts
    assert re.findall(r' id="([\w-]+)" hx-swap-oob', text_of(session, page("cluster_live", orders.row.pk))) == parts


def guards_of(person, name):
    row = clusters(person).get(name=name)
    return row.is_protected, selectors.gets_alert_mails(person.actor, row.pk)


def test_a_production_cluster_from_the_console_is_protected_and_alerts_its_creator(browser, bob, form_data):
    session = browser(bob)
    for stage, is_guarded in (("prod", True), ("stage", False)):
        data = form_data | {"name": stage, "stage": stage}
        assert ("You get its alerts" in session.post(page("cluster_preview"), data).text) is is_guarded
        session.confirm(page("cluster_new"), data)
        assert guards_of(bob, stage) == (is_guarded, is_guarded)


def test_a_rest_request_gets_those_guards_only_if_it_asks(api, bearer, alice):
    def create(client, name, **fields):
        body = {"name": name, "stage": "prod", "region": REGION, "plan_type": "small", "channel": "stable", **fields}
        return client.post("/api/v1/clusters", body, format="json")

    refused = create(bearer(alice, "clusters:read", "clusters:write", "workflows:read"), "x", alerts_creator=True)
    assert (refused.status_code, "webhook" in refused.text, clusters(alice).count()) == (403, True, 0)
    create(api(alice), "plain")
    create(api(alice), "guarded", is_protected=True, alerts_creator=True)
    assert (guards_of(alice, "plain"), guards_of(alice, "guarded")) == ((False, False), (True, True))


def test_the_list_asks_only_clusters_that_can_answer_and_knows_the_others_alerts(browser, alice, orders):
    def signs():
        text = text_of(browser(alice), page("clusters"))
        return "view/summary" in text, "Open alerts" in text

    clusters(alice).update(attention=1)
    assert signs() == (False, True)
    make_healthy(orders.row)
    assert signs()[0]
    services.suspend_cluster(actor=alice.actor, cluster_id=orders.row.pk)
    assert signs() == (False, False)


def test_cost_agrees_with_the_usage_page_for_those_who_may_see_it(
    browser, acorn, alice, bob, charlie, orders, django_assert_max_num_queries
):
    make_price_book(plan=plan_of(acorn.pk).slug)
    backdate(acorn)
    resource, _ = Resource.objects.get_or_create(id=orders.row.pk, organization=acorn)
    make_span(resource, timezone.now() - timedelta(hours=11), timezone.now() - timedelta(hours=1))
    session = browser(alice)
    url = unescape(re.search('/cluster-costs[^"]+', text_of(session, page("clusters")))[0])
    with django_assert_max_num_queries(20 + 4):  # the test client sets and resets its role and scope
        text = text_of(session, url)
    so_far = format_money(sum(cost.amount for cost in report_usage(alice.actor).resources), "EUR")
    assert re.findall(r"€[\d.]+", text) == ["€51.20", so_far]
    assert re.findall(r"€[\d.]+", text_of(browser(bob), url)) == ["€51.20"]
    bob.user.memberships.update(limits={"clusters": [], "stages": ["prod"]})
    assert "€" not in text_of(browser(bob), url)
    assert browser(make_person(acorn, role=Role.VIEWER)).get(url).status_code == 403
    assert "€" not in text_of(browser(charlie), f"{page('cluster_costs')}?of={orders.row.pk}")
    prices = text_of(session, page("billing_prices"))
    assert ("Running time, Small" in prices, "has no monthly fee" in prices) == (True, True)


def test_the_audit_trail_has_display_names_and_is_downloaded_whole(
    browser, api, acorn, alice, bob, orders, monkeypatch
):
    monkeypatch.setattr(audit_download, "PAGE_ROWS", 1)
    services.update_cluster(actor=alice.actor, cluster_id=orders.row.pk, name="Bücher;=1+1")
    session = browser(alice)
    assert {"Small", "Development", "Nowhere"} <= set(re.findall(r":</span> (\w+)", text_of(session, page("audit"))))
    for client, url in ((session, page("audit_csv")), (api(alice), "/api/v1/audit-events.csv")):
        rows = read_download(client.get(url))
        assert len(rows) == AuditEvent.objects.for_organization(acorn.pk).count()
        assert any("Bücher;'=1+1" in row["Changes"] for row in rows)
    assert browser(bob).get(page("audit_csv")).status_code == 403
