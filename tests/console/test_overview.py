"""What the list, the form and the overview say about clusters before anything is changed."""

from __future__ import annotations

import re

from billing.entitlements import plan_of
from billing.models import Plan
from provisioning import services
from tests.console.pages import page, size_rows, text_of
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


def test_sizes_are_a_table_of_figures(browser, alice):
    rows = size_rows(text_of(browser(alice), page("cluster_new")))
    assert rows["Resilient plus"][:3] == ["Keeps running if a node fails", "5", "3"]
    assert rows["Small"][:3] == ["Stops while a node restarts", "1", "1"]
    assert (rows["Micro"][5], rows["Small"][5]) == ("0.1", "0.2")
    assert "26,000" in rows["Small"]


def test_a_healthy_cluster_shows_its_layout_and_no_conditions(browser, alice, orders):
    text = text_of(browser(alice), page("cluster", make_healthy(orders.row).pk))
    assert "All are healthy.<br>1 node, 1 partition." in text
    assert "Conditions" not in text


def test_a_refresh_replaces_each_live_part_of_the_page(browser, alice, orders):
    session = browser(alice)
    parts = re.findall(r' id="(live-\w+)"', text_of(session, page("cluster", orders.row.pk)))
    assert parts
    assert re.findall(r' id="([\w-]+)" hx-swap-oob', text_of(session, page("cluster_live", orders.row.pk))) == parts
