"""In the console, planned maintenance does not look like a breakdown."""

from __future__ import annotations

from provisioning import services
from provisioning.errors import RegionUnreachable
from provisioning.services import regions
from tenants.actor import SYSTEM
from tests.console.test_changes import text_of
from tests.console.test_pages import Browser, page
from tests.factories import Person
from tests.provisioning.conftest import ask
from tests.provisioning.pretend import PretendRegion
from tests.provisioning.test_regions import work


def test_each_page_gives_the_notice_once_and_nothing_is_red(
    browser: Browser, alice: Person, region: PretendRegion
) -> None:
    session, cluster = browser(alice), services.create_cluster(actor=alice.actor, request=ask()).cluster

    def require_calm(*addresses: str) -> None:
        for address in addresses:
            text = text_of(session, address)
            assert text.count("The region “Pretend” has been in maintenance") == 1, address
            assert "hue-bad" not in text, address
            assert "/retry" not in text, address

    work(cluster)
    regions.begin_maintenance(actor=SYSTEM, slug="pretend")
    region.faults["observe"] = [RegionUnreachable("No answer.")]
    work(cluster, turns=1)
    require_calm(page("clusters"), page("cluster", cluster.pk), page("cluster_backups", cluster.pk))
    deletion = services.request_deletion(actor=alice.actor, cluster_id=cluster.pk)
    work(cluster, turns=2)
    require_calm(page("cluster", cluster.pk), page("operation", deletion.pk))
