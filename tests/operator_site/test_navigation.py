"""An operator finds every page, every row of a long list, and the right one of two organizations."""

from __future__ import annotations

import re

import pytest
from django.contrib import admin
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse

from config.web.operator_tabs import TABS
from provisioning import services
from provisioning.models import Cluster
from tenants.models import Organization
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE
from tests.provisioning.conftest import cluster_request, make_clusters
from tests.provisioning.helpers import create_healthy, reconcile_now

pytestmark = pytest.mark.django_db


def test_every_list_is_under_one_tab(site):
    listed = [name for names in TABS.values() for name in names if "." in name]
    assert sorted(listed) == sorted(model._meta.label for model in admin.site._registry)
    context = site.get("/operator/billing/coupon/add/").context
    assert [link.title for link in (*context["tabs"], *context["tab_pages"]) if link.is_current] == [
        "Catalogue",
        "Coupons",
    ]


@pytest.mark.parametrize("path", ["billing/", "tenants/auditevent/?at__year=2026&action=rare", "tenants/user/?p=x"])
def test_addresses_without_a_link_still_open(site, path):
    assert site.get(f"/operator/{path}").status_code == 200


def test_a_long_list_is_counted_as_far_as_it_is_read(site):
    Organization.objects.bulk_create(Organization(name=f"{number:04}") for number in range(1001))
    assert "At least 1,000 organizations" in site.get("/operator/tenants/organization/").text
    last = site.get("/operator/tenants/organization/?p=21")
    assert [row.name for row in last.context["cl"].result_list] == ["1000"]
    assert ">1,001 organizations" in last.text


def test_a_cluster_is_found_by_its_name_its_id_or_a_part_of_either(site, acorn, region):
    row, _ = make_clusters(acorn, 2)
    Cluster.objects.filter(pk=row.pk).update(name="shipping")
    for text in ("SHIP", str(row.pk), str(row.pk)[:8].upper(), f'"{acorn.name}" ship'):
        with CaptureQueriesContext(connection) as statements:
            assert list(site.get("/operator/provisioning/cluster/", {"q": text}).context["cl"].result_list) == [row]
    (scan,) = (it["sql"] for it in statements if "%ship%" in it["sql"])
    assert ("JOIN" in scan, '"id"::text' in scan) == (False, False)


def test_organizations_of_one_name_differ_by_id_and_owner(site, alice, charlie):
    Organization.objects.update(name="Acorn")
    field = {"app_label": "billing", "model_name": "limitexception", "field_name": "organization"}
    choices = {choice["text"] for choice in site.get("/operator/autocomplete/", field).json()["results"]}
    assert choices == {f"Acorn ({it.organization.pk.hex[:6]}), {it.user.email}" for it in (alice, charlie)}


def test_upgrades_lists_releases_and_who_is_behind_upgrading_or_rolled_back(site, alice, region):
    def counts():
        context = site.get("/operator/upgrades/").context
        sections = [section for section in context["sections"] if section.count]
        assert [site.get(it.url).context["cl"].result_count for it in sections] == [len(it.lines) for it in sections]
        return [it.title for it in sections], [row.pk for row, count, _ in context["releases"] if count]

    cluster = create_healthy(alice, cluster_request())
    Cluster.objects.update(channel="next")
    services.upgrade_cluster(actor=alice.actor, cluster_id=cluster.pk, release=LATER_RELEASE)
    assert counts() == (["In progress"], [LATER_RELEASE])

    region.failing = {"backup"}
    reconcile_now(cluster, 6)
    assert counts() == (["Failed or rolled back", "Behind their channel"], [CURRENT_RELEASE])


def test_an_address_leads_from_a_calm_overview_to_a_cluster_and_its_actions(site, alice, orders):
    overview = site.get(reverse("admin:index")).text
    assert (" checks pass</summary>" in overview, "<strong>0</strong>" in overview) == (True, False)
    for address, expected in ((alice.user.email.upper(), [orders]), ("stranger@example.org", [])):
        found = site.get(reverse("admin:provisioning_cluster_changelist"), {"q": address})
        assert list(found.context["cl"].result_list) == expected
    text = site.get(reverse("admin:provisioning_cluster_change", args=[orders.pk])).text
    assert re.findall(r'"destructive"><a [^>]+>([^<]+)', text) == ["Suspend cluster", "Revoke all credentials"]
    assert (">ID</label>" in text, ":</label>" in text) == (True, False)
