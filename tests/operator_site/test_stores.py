"""A region's page says what the probe of its store has found."""

from django.urls import reverse

from provisioning.backends.engine.stores.key_scope import KeyScope
from provisioning.models import Cluster, Region, Release
from provisioning.monitoring.stores import StoreWatch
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
