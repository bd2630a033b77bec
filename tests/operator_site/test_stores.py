"""A region's page says what the probe of its store has found."""

import time
from datetime import timedelta

from django.db.models.functions import Now
from django.urls import reverse

from provisioning.backends.engine.stores.key_scope import KeyScope
from provisioning.models import Cluster, Region, Release, StoredFolder
from provisioning.monitoring.stores import ROLLOUT_SECONDS, StoreWatch
from provisioning.services.stores import store_keys
from tests.provisioning.conftest import make_clusters


def test_the_page_says_whose_keys_are_not_scoped(site, acorn, region, monkeypatch):
    Region.objects.exclude(pk="pretend").delete()
    make_clusters(acorn, 1)
    Cluster.objects.update(release=Release.objects.get_or_create(version="1.6.0")[0])
    url = reverse("admin:provisioning_region_change", args=["pretend"])
    assert "has not tested the store" in site.get(url).text
    for scope, text in ((KeyScope(reason="No STS."), "Keys are not scoped"), (KeyScope(12), "upgraded to 1.7.0")):
        monkeypatch.setattr(region.store_access, "find_scope", lambda scope=scope: scope)
        StoreWatch()()
        assert text in site.get(url).text


def test_the_keys_are_renewed_once_more_when_the_earlier_processes_have_ended(acorn, region, monkeypatch):
    def renews_again():
        StoredFolder.objects.update(poll_at=Now() + timedelta(days=1))
        watch()
        return store_keys.has_due()

    Region.objects.exclude(pk="pretend").delete()
    make_clusters(acorn, 1)
    watch = StoreWatch()
    watch()
    assert not renews_again()

    monotonic = time.monotonic
    monkeypatch.setattr(time, "monotonic", lambda: monotonic() + ROLLOUT_SECONDS)

    assert [renews_again(), renews_again()] == [True, False]
