"""The console does not present planned maintenance as a failure."""

from __future__ import annotations

from provisioning import services
from provisioning.errors import RegionUnreachable
from provisioning.services import regions
from tenants.actor import SYSTEM
from tests.console.pages import Browser, page, text_of
from tests.factories import Person
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.helpers import reconcile_repeatedly


def test_each_page_shows_one_notice_and_no_error(browser: Browser, alice: Person, region: FakeRegion) -> None:
    session, cluster = browser(alice), services.create_cluster(actor=alice.actor, request=cluster_request()).cluster

    def assert_notice_only(*urls: str) -> None:
        for url in urls:
            text = text_of(session, url)
            assert text.count("The region “Pretend” has been in maintenance") == 1, url
            assert " stops" not in text, url
            assert "/retry" not in text, url

    reconcile_repeatedly(cluster)
    regions.start_maintenance(actor=SYSTEM, slug="pretend")
    region.faults["observe"] = [RegionUnreachable("No response.")]
    reconcile_repeatedly(cluster, times=1)
    assert_notice_only(page("clusters"), page("cluster", cluster.pk), page("cluster_backups", cluster.pk))
    deletion = services.request_deletion(actor=alice.actor, cluster_id=cluster.pk)
    reconcile_repeatedly(cluster, times=2)
    assert_notice_only(page("cluster", cluster.pk), page("operation", deletion.pk))
