"""A cluster's pages warn while its engine cannot archive its log."""

import pytest

from provisioning import executor, services
from tests.console.conftest import REGION
from tests.console.pages import page, text_of
from tests.provisioning.conftest import cluster_request
from tests.provisioning.fake_region import FakeRegion
from tests.provisioning.helpers import create_healthy, reconcile_repeatedly, reconcile_until_idle

CAUSE = "The backup store denies the engine access."


@pytest.fixture
def fake(monkeypatch):
    region = FakeRegion()
    monkeypatch.setitem(executor.BACKENDS, "pretend", lambda _slug: region)
    executor.backend_of.cache_clear()
    yield region
    executor.backend_of.cache_clear()


def test_a_failing_archive_is_shown_once_until_it_works_again(browser, alice, fake):
    cluster = create_healthy(alice, cluster_request(region=REGION))
    services.update_cluster(actor=alice.actor, cluster_id=cluster.pk, archive_days=7)
    reconcile_until_idle(cluster)
    session = browser(alice)
    for failure in (CAUSE, ""):
        fake.archive_failure = failure
        reconcile_repeatedly(cluster, 1)
        for name in ("cluster", "cluster_backups"):
            text = text_of(session, page(name, cluster.pk))
            assert (text.count("The log is not being archived"), text.count(CAUSE)) == (bool(failure),) * 2
