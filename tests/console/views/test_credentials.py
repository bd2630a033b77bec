"""Credential pages: a secret is shown once and never cached."""

from __future__ import annotations

import re
from collections.abc import Callable
from datetime import timedelta
from urllib.parse import unquote

import pytest
from django.urls import reverse
from django.utils import timezone

from provisioning.models import Cluster
from provisioning.selectors import ClusterDetail
from provisioning.services import access
from tenants.cluster_scopes import WORKER_SCOPES
from tenants.models import Credential, CredentialSecret
from tenants.roles import Role
from tests.conftest import WebClient
from tests.factories import Person, make_credential, make_person

Browser = Callable[[Person], WebClient]


def page(name: str, *args: object) -> str:
    """Return a console page's URL."""
    return reverse(f"console:{name}", args=args)


@pytest.fixture
def credential(alice: Person, orders: ClusterDetail) -> Credential:
    """Create a credential for Alice's cluster."""
    created = access.create_credential(actor=alice.actor, cluster_id=orders.row.pk, name="order workers")
    return created.credential


def test_a_new_secret_is_shown_once_with_the_env_file(browser: Browser, alice: Person, orders: ClusterDetail) -> None:
    Cluster.objects.filter(pk=orders.row.pk).update(endpoint_grpc="orders.nowhere.example:26500")
    session, url = browser(alice), page("credentials", orders.row.pk)
    response = session.post(url, {"name": "order workers", "lifetime_days": "30"})
    text = response.content.decode()
    assert response.headers["Cache-Control"] == "no-store"
    assert response.context["secret"] in text
    assert "export ZEEBE_ADDRESS=&#x27;orders.nowhere.example:26500&#x27;" in text
    assert "ZEEBE_TOKEN_AUDIENCE" in text
    secret = response.context["secret"]
    created = Credential.objects.get(audience_id=orders.row.pk)
    assert created.expires_at is not None
    assert timedelta(days=29) < created.expires_at - timezone.now() < timedelta(days=31)
    for other_url in (url, f"{url}/{created.pk}", page("cluster_connect", orders.row.pk)):
        assert secret not in session.get(other_url).content.decode()


def test_a_preset_selects_scopes(browser: Browser, alice: Person, orders: ClusterDetail) -> None:
    session, url = browser(alice), page("credentials", orders.row.pk)

    def select(label: str) -> list[str]:
        (address,) = re.findall(f'href="([^"]+)">{label}<', session.get(url).text)
        return sorted(re.findall(r'name="scopes" value="([^"]+)"[^>]* checked', session.get(address).text))

    assert select("Camunda 7 application") == [*WORKER_SCOPES, "workflows:write"]
    created = session.post(url, {"name": "warehouse", "scopes": select("Worker for some job types")})
    assert created.context["credential"].scopes == ["jobs:work_listed"]
    assert "gets no job until you have entered its job types" in created.text


def test_a_credential_is_a_workers_by_default(browser: Browser, alice: Person, orders: ClusterDetail) -> None:
    session, url = browser(alice), page("credentials", orders.row.pk)
    assert sorted(re.findall(r'name="scopes" value="([^"]+)"[^>]* checked', session.get(url).text)) == [*WORKER_SCOPES]
    created = session.post(url, {"name": "workers", "lifetime_days": "30"}).context["credential"]
    assert created.scopes == [*WORKER_SCOPES]
    assert "Select at least one scope" in session.post(f"{url}/{created.pk}", {"saves_scopes": "true"}).text
    session.post(f"{url}/{created.pk}", {"saves_scopes": "true", "scopes": ["jobs:work"]})
    assert Credential.objects.get(expires_at=created.expires_at).scopes == ["jobs:work"]

    Cluster.objects.filter(pk=orders.row.pk).update(release="1.6.0")
    assert "Upgrade the cluster to 1.7.0" in session.get(url).text
    session.post(url, {"name": "stale page", "scopes": ["jobs:work"]})
    assert not Credential.objects.filter(name="stale page").exists()


def test_pages_report_a_missing_endpoint(browser: Browser, alice: Person, orders: ClusterDetail) -> None:
    session = browser(alice)
    text = session.post(page("credentials", orders.row.pk), {"name": "order workers"}).content.decode()
    assert "The cluster has no endpoint yet" in text
    assert "No endpoint yet" in session.get(page("cluster_connect", orders.row.pk)).content.decode()


@pytest.mark.parametrize(
    ("name", "message"),
    [
        ("", "Enter a name."),
        ("n" * 51, "This name has 51 characters"),
        ("a\u200bb", "Character 2 of this name"),
    ],
)
def test_an_invalid_name_shows_the_error_and_keeps_the_values(
    browser: Browser, alice: Person, orders: ClusterDetail, name: str, message: str
) -> None:
    response = browser(alice).post(page("credentials", orders.row.pk), {"name": name, "lifetime_days": "90"})
    text = response.content.decode()
    assert response.status_code == 422
    assert message in text
    assert '<option value="90" selected>' in text
    assert not Credential.objects.filter(audience_id=orders.row.pk).exists()


def test_a_duplicate_name_is_a_field_error(
    browser: Browser, alice: Person, orders: ClusterDetail, credential: Credential
) -> None:
    response = browser(alice).post(page("credentials", orders.row.pk), {"name": credential.name})
    assert "Choose another name" in response.context["form"].errors["name"][0]


def test_rotation_allows_at_most_two_secrets(
    browser: Browser, alice: Person, orders: ClusterDetail, credential: Credential
) -> None:
    session, url = browser(alice), page("secret_add", orders.row.pk, credential.pk)
    first = session.post(url)
    assert first.headers["Cache-Control"] == "no-store"
    assert "The old secret stays active until you revoke it" in first.content.decode()
    assert "Revoke the older one first" in session.post(url, follow=True).content.decode()
    old = CredentialSecret.objects.filter(credential=credential).earliest("created_at")
    session.post(page("secret_revoke", orders.row.pk, credential.pk, old.pk))
    assert CredentialSecret.objects.filter(credential=credential, revoked_at=None).count() == 1


def test_a_credential_can_be_disabled_and_enabled(
    browser: Browser, alice: Person, orders: ClusterDetail, credential: Credential
) -> None:
    session, url = browser(alice), page("credential_disable", orders.row.pk, credential.pk)
    assert "Disabled" in session.post(url, {"is_disabled": "true"}, follow=True).content.decode()
    assert "Disabled" not in session.post(url, {"is_disabled": "false"}, follow=True).content.decode()


def test_a_past_expiry_shows_the_error_and_keeps_the_value(
    browser: Browser, alice: Person, orders: ClusterDetail, credential: Credential
) -> None:
    response = browser(alice).post(page("credential", orders.row.pk, credential.pk), {"expires_on": "2001-02-03"})
    text = response.content.decode()
    assert response.status_code == 422
    assert "The expiry must be in the future" in text
    assert 'value="2001-02-03"' in text


def test_a_deleted_credential_is_not_listed(
    browser: Browser, alice: Person, orders: ClusterDetail, credential: Credential
) -> None:
    url = page("credential_revoke", orders.row.pk, credential.pk)
    text = browser(alice).post(url, follow=True).content.decode()
    assert "Credential deleted. No new tokens" in text
    assert credential.client_id not in text


def test_an_api_credential_gets_the_selected_scopes(browser: Browser, alice: Person) -> None:
    form_data = {"name": "terraform", "scopes": ["clusters:read", "clusters:write"]}
    response = browser(alice).post(page("api_credentials"), form_data)
    assert "client_credentials" in response.content.decode()
    created = Credential.objects.for_organization(alice.organization.pk).get(audience=None)
    assert created.scopes == ["clusters:read", "clusters:write"]


def test_an_api_credential_requires_a_scope(browser: Browser, alice: Person) -> None:
    response = browser(alice).post(page("api_credentials"), {"name": "terraform"})
    assert "Select at least one scope." in response.content.decode()
    assert 'value="terraform"' in response.content.decode()


def test_a_viewer_can_list_but_not_create_api_credentials(browser: Browser, alice: Person) -> None:
    created = make_credential(alice, name="terraform", scopes=["clusters:read"]).credential
    session = browser(make_person(alice.organization, role=Role.VIEWER))
    text = session.get(page("api_credentials")).content.decode()
    assert created.client_id in text
    assert "Create credential" not in text
    assert session.post(page("api_credentials"), {"name": "x", "scopes": ["clusters:read"]}).status_code == 422
    assert session.post(page("api_credential_revoke", created.pk), follow=True).status_code == 200
    assert Credential.objects.get(pk=created.pk).revoked_at is None


def test_every_env_file_can_be_downloaded_with_the_secret(browser, alice, orders):
    Cluster.objects.filter(pk=orders.row.pk).update(endpoint_grpc="orders.nowhere.example:26500")
    response = browser(alice).post(page("credentials", orders.row.pk), {"name": "order workers"})
    files = [unquote(text) for text in re.findall(r'href="data:application/octet-stream,([^"]*)"', response.text)]
    assert files == [file["text"] for file in response.context["env_files"]]
    assert [response.context["secret"] in text for text in files] == [True] * 6


def test_reloading_the_secret_page_creates_no_second_secret(browser, alice, orders):
    session, url = browser(alice), page("credentials", orders.row.pk)

    def submit_twice(form_url, action, **fields):
        fields["_submission"] = re.search(r'name="_submission" value="(.+?)"', session.get(form_url).text)[1]
        secret = session.post(action, fields).context["secret"]
        again = session.post(action, fields, follow=True)
        assert "The secret was shown once" in again.text
        assert secret not in again.text
        return again.redirect_chain[0][0]

    detail_url = submit_twice(url, url, name="order workers")
    assert submit_twice(detail_url, f"{detail_url}/secrets") == detail_url
    assert CredentialSecret.objects.filter(organization=alice.organization).count() == 2


def test_revoking_needs_confirmation_and_returns_to_the_credential(browser, alice, orders, credential):
    session, detail_url = browser(alice), page("credential", orders.row.pk, credential.pk)
    credential.secrets.update(last_used_at=timezone.now())
    revoke, delete = re.findall(r'href="([^"]*/revoke)"', session.get(detail_url).text)
    for message in ("Last used to request a token", "only secret"):
        assert message in session.get(revoke).text
    assert "You cannot undo this" in session.get(delete).text
    assert credential.secrets.get().revoked_at is None
    assert session.post(revoke).url == detail_url
    assert credential.secrets.get().revoked_at is not None


def test_the_expiry_form_shows_the_day_that_was_saved(browser, alice, orders, credential):
    url = page("credential", orders.row.pk, credential.pk)
    assert 'value="2127-03-31"' in browser(alice).post(url, {"expires_on": "2127-03-31"}, follow=True).text
