"""FLOWPLANE_REGION_STORES names a mistake, and never quotes a key."""

import pytest
from django.core.exceptions import ImproperlyConfigured

from config.connections.stores import read_region_stores
from provisioning import executor

PLACE = "endpoint: 'https://s3.example/', region: eu, bucket: ours"
STORE = f"{PLACE}, access_key: a, secret_key: canary"


def test_a_region_has_its_own_store_and_second_site(settings):
    text = f"eu: {{{STORE}, second_site: {{{PLACE}-too, identity: true, labels: [country=de]}}}}"
    settings.REGION_STORES, settings.SECOND_SITES, _ = read_region_stores(text, None)
    assert executor.store_of("eu").location == "s3.example/ours"
    assert executor.second_site_of("eu").labels == ("country=de",)
    assert executor.previous_store_of("eu") == executor.store_of("us") == executor.shared_store()


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("eu: {canary", "not valid YAML"),
        ("eu: canary", "must map"),
        (f"eu: {{{PLACE}}}", "lacks access_key, secret_key"),
        (f"eu: {{{STORE}, buckit: b}}", "buckit is unknown"),
        (f"eu: {{{STORE}, role_arn: 7}}", "must be text"),
        (f"eu: {{{STORE}, sts_endpoint: 'https://a:canary@b'}}", "must be an address"),
        (f"eu: {{second_site: {{{STORE}}}}}", "but no store"),
        (f"eu: {{{STORE}, second_site: {{{STORE}}}}}", "another bucket"),
    ],
)
def test_a_mistake_is_refused(text, problem):
    with pytest.raises(ImproperlyConfigured, match=problem) as refused:
        read_region_stores(text, None)
    assert "canary" not in str(refused.value)
