"""What makes an ETag stale, and what does not. tests/architecture/test_conventions.py tries each route."""

import pytest

from tenants.api import etags
from tenants.models import Credential
from tenants.paging import Page, slice_list
from tests.factories import make_credential
from tests.provisioning.rows import make_healthy


@pytest.mark.parametrize("form", ['"{}"', ' W/"{}" ', '"{}-gzip"', 'W/"{}-br"', '"{}--gzip"', '"x", "{}-zstd",'])
def test_an_etag_is_recognized_behind_a_compressing_proxy(form):
    assert etags.read_revisions(form.format("3.abc"))[-1] == etags.read_revisions(form.format("3"))[-1] == "3"
    assert (etags.is_known(form.format("3.abc"), "3.abc"), etags.is_known(form.format("3"), "3.abc")) == (True, False)


@pytest.mark.django_db
def test_health_ends_a_304_but_refuses_no_change(api, alice, cluster):
    client, url = api(alice), f"/api/v1/clusters/{cluster.pk}"
    tag = client.get(url, headers={"If-None-Match": client.get(url)["ETag"]})["ETag"]
    assert client.get(url, headers={"If-None-Match": tag}).status_code == 304
    make_healthy(cluster)
    assert [client.get(url, headers={"If-None-Match": it}).status_code for it in (tag, '"1"')] == [200, 200]
    assert [client.patch(url, {"name": it}, format="json", headers={"If-Match": tag}).status_code for it in "ab"] == [
        202,
        412,
    ]


@pytest.mark.django_db
def test_using_a_credential_refuses_no_change(api, alice):
    credential = make_credential(alice, scopes=("clusters:read",)).credential
    client, url = api(alice), f"/api/v1/api-credentials/{credential.pk}"
    guard = {"If-Match": client.get(url)["ETag"]}
    Credential.objects.update(last_used_at=credential.created_at)
    assert [client.patch(url, {"name": it}, format="json", headers=guard).status_code for it in "ab"] == [200, 412]
    assert client.get(url).json()["name"] == "a"


def test_a_list_in_memory_skips_nothing_when_earlier_items_go():
    assert slice_list("cde", Page(2, slice_list("abcde", Page(2)).next_cursor)).items == "cd"


@pytest.mark.django_db
@pytest.mark.parametrize("media_type", ["application/json", "application/x-www-form-urlencoded"])
def test_a_large_token_request_is_called_too_large(anonymous, media_type):
    assert anonymous.post("/oauth/token", "a" * 1_500_000, content_type=media_type).status_code == 413
