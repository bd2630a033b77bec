"""Fleet upgrades on the operator site and in its API, and the check of a release's image."""

import re
from datetime import UTC, datetime
from html import unescape
from unittest.mock import Mock

import pytest
from django.urls import reverse

from config.web.openapi import OPERATOR_API as API
from provisioning import executor, services
from provisioning.backends.kubernetes.checks import image_checks
from provisioning.domain.placement import format_minute
from provisioning.errors import InvalidSpec
from provisioning.models import Channel, FleetUpgrade, Region, Release
from provisioning.services.maintenance.waves import planning
from provisioning.services.maintenance.waves.controls import CONTROLS
from provisioning.services.releases import release_checks
from tenants.models import AuditEvent
from tests.engine_releases import CURRENT_RELEASE, LATER_RELEASE, patch_release
from tests.operator_site.operators import token_client
from tests.operator_site.pages import add, change, page
from tests.periodic_jobs import JOBS
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import create_healthy

pytestmark = pytest.mark.django_db

REASON = {"reason": "A <fix>"}
START = REASON | {"release": LATER_RELEASE}


def test_the_site_previews_and_confirms_each_change(site, orders):
    for name, fields, state in (
        ("start", START, "active"),
        ("pause", REASON, "paused"),
        ("cancel", REASON, "cancelled"),
    ):
        (url,) = re.findall(f'href="([^"]+/{name}/)"', page(site, "upgrades"))
        preview = site.post(url, fields).text
        assert not FleetUpgrade.objects.filter(state=state).exists()
        hidden = {key: unescape(it) for key, it in re.findall(r'"hidden" name="(\w+)" value="([^"]*)"', preview)}
        shown = site.post(url, hidden, follow=True).text
        assert FleetUpgrade.objects.values_list("state", "is_urgent", "notice_days").get() == (state, False, 7)
    assert "A &lt;fix&gt;" in shown
    members = unescape(re.findall(r'href="([^"]+)">1 excluded', shown)[-1])
    assert [(it.cluster, it.wave) for it in site.get(members).context["cl"].result_list] == [(orders, 1)]
    assert AuditEvent.objects.filter(action__startswith="operator.fleetupgrade.").count() == 3


def test_the_api_needs_the_fleet_role_and_refuses_what_cannot_work(site, orders):
    robot, other = token_client(site, "fleet"), token_client(site, "support", "billing")

    def post(path, body=REASON, client=robot):
        return client.post(f"{API}fleet-upgrades/{path}", body, format="json")

    for wrong in ({"release": "9"}, {"release": CURRENT_RELEASE}, {"max_parallel": 0}, {"notice_days": 1}, {"odd": 1}):
        assert post("start", START | {"is_urgent": True} | wrong).json()["field"] in wrong
    assert "cannot be rolled back" in str(post("start?dry_run=true", START).json()["notes"])
    assert post("start", START, other).status_code == 403
    key = post("start", START).json()["upgrade"]["id"]
    assert post("start", START).status_code == post(f"{key}/resume").status_code == 409
    assert {post(f"{key}/{it.name}", client=other).status_code for it in CONTROLS} == {403}
    assert post(f"{key}/pause").json()["upgrade"]["state"] == "paused"


def test_a_kubernetes_region_offers_a_release_only_once_it_has_the_image(site, alice, region, monkeypatch):
    monkeypatch.setitem(executor.BACKENDS, "kubernetes", lambda _slug: region)
    Region.objects.filter(pk="pretend").update(backend="kubernetes")
    version, stable = patch_release(5), Channel.objects.get(pk="stable")
    assert not add(site, Release, version=version, is_offered=True)
    stable.releases.add(version)
    release_checks.verify_due()
    assert "pretend" in change(site, stable, default_release=version)["default_release"][0]
    with pytest.raises(InvalidSpec, match="does not have release"):
        services.create_cluster(actor=alice.actor, request=cluster_request(release=version))

    region.releases = [version]
    release_checks.verify_due()
    assert not change(site, stable, default_release=version)


def test_a_refused_image_check_shows_its_cause_until_an_operator_overrides_it(site, region, monkeypatch):
    api = Mock(now=datetime(2080, 1, 2, tzinfo=UTC))
    old = {"metadata": {"name": "old", "uid": "1", "creationTimestamp": "2080-01-01T00:00:00Z"}}
    api.get.return_value, api.apply.return_value, api.find.return_value.items = old, old, []
    monkeypatch.setattr(image_checks, "build_check", Mock())
    monkeypatch.setattr(image_checks, "find_references", lambda _objects: [])
    monkeypatch.setattr(region, "verify_releases", lambda it: image_checks.find_unverified(api, Mock(), Mock(), it))
    rows = Region.objects.filter(pk="pretend")
    monkeypatch.setitem(executor.BACKENDS, "kubernetes", lambda _slug: region)
    rows.update(backend="kubernetes", unverified_releases=[LATER_RELEASE])
    release_checks.verify_due()
    assert "refuses the pod" in page(site, "provisioning_region_change", "pretend")

    assert "unverified_releases" in change(site, rows.get(), unverified_releases="9")
    assert not change(site, rows.get(), unverified_releases="")
    assert "unverified_releases" in AuditEvent.objects.get(action="operator.region.changed").changes
    release_checks.verify_due()
    assert (api.delete.call_count, JOBS["release_checks"].is_due()) == (1, False)


def test_the_preview_of_a_start_has_names_dates_and_a_warning(site, alice, orders, monkeypatch):
    create_healthy(alice, cluster_request(name="tills", stage="prod"))
    monkeypatch.setattr(planning, "database_now", lambda: datetime(2080, 1, 2, tzinfo=UTC))
    text = site.post(reverse("admin:provisioning_fleetupgrade_start"), START | {"observe_minutes": 60}).text
    assert ("Not started" in text, "Current wave" in text, "<div>tills " in text) == (True, False, True)
    assert 'class="note waits"><strong>A completed upgrade' in text
    assert f"is upgraded on {format_minute(datetime(2080, 1, 9, tzinfo=UTC))}" in text
    # Two waves are observed for an hour each, and the second gets a reminder a day ahead.
    assert f"ends on {format_minute(datetime(2080, 1, 10, 2, tzinfo=UTC))}" in text
