"""An organization's sign-in against a real OpenID Connect provider."""

from __future__ import annotations

import json

import pytest
import requests

from common.errors import InvalidRequest
from tenants.federation import oidc
from tenants.federation.oidc_client import DISCOVERY_PATH
from tenants.models import AuditEvent, IdentityProvider
from tenants.services import groups
from tenants.services.federation.identity_providers import create_provider, update_provider
from tests.conftest import WebClient
from tests.factories import make_organization, make_person
from tests.sign_in.identity_provider import CLIENT_SECRET, ORGANIZATION_ID
from tests.sign_in.saml_provider import link_in, make_domain
from tests.sign_in.visitor import signed_in_as

pytestmark = pytest.mark.django_db
ADA = "ada@corp.example"


@pytest.fixture
def owner(plans, provider, settings):
    settings.OUTBOUND_PRIVATE_NETWORKS = ["127.0.0.1/32"]
    person = make_person(make_organization(id=ORGANIZATION_ID), role="owner")
    make_domain(person.organization)
    client = {"issuer": provider.issuer + DISCOVERY_PATH, "client_id": "flowplane", "client_secret": CLIENT_SECRET}
    create_provider(actor=person.actor, protocol="oidc", name="Corp ID", default_role="viewer", **client)
    return person.actor


def enter(edit=("", ""), **claims):
    client, form = WebClient(), {"claims": json.dumps({"sub": "1", "email": ADA, "email_verified": True} | claims)}
    with requests.Session() as session:
        url = session.get(link_in(client.post("/accounts/sso/", {"login": ADA})).replace(*edit)).url
        url = session.post(url, form, allow_redirects=False).headers["Location"]
        return client.get(session.get(url, allow_redirects=False).headers["Location"])


def test_groups_arrive_and_the_secret_is_changed_in_place(owner):
    sales = groups.create_group(actor=owner, name="Sales")
    update_provider(actor=owner, group_mappings=[{"value": "/sales", "group_id": sales.pk}])
    client = enter(groups=["/sales"], name="Ada L.").client
    assert sales.places.get().membership.display_name == "Ada L."
    assert "openid+email+profile" in link_in(WebClient().post("/accounts/sso/", {"login": ADA}))
    update_provider(actor=owner, client_secret="wrong")
    assert "invalid_client" in enter().text
    row = update_provider(actor=owner, client_secret=f"{CLIENT_SECRET}\n")
    IdentityProvider.objects.update(endpoints=row.endpoints | {"posts_secret": False})
    assert signed_in_as(enter().client) == signed_in_as(client) == ADA
    assert not sales.places.exists()
    assert CLIENT_SECRET not in str([*IdentityProvider.objects.values(), *AuditEvent.objects.values()])


def test_state_nonce_and_address_are_checked(owner, provider, monkeypatch):
    assert "another sign-in" in enter(("state=", "state=0")).text
    assert "ID token is not valid" in enter(("nonce=", "nonce=0")).text
    assert "does not confirm" in enter(email_verified=False).text
    update_provider(actor=owner, trusts_addresses=True)
    assert "not verified the domain" in enter(email="ada@other.example").text
    assert signed_in_as(enter(email_verified=False).client) == ADA
    monkeypatch.setattr(oidc, "_GOOGLE", provider.issuer)
    assert "private Google account" in enter().text


def test_only_allowed_networks_are_called(owner, provider, settings):
    with pytest.raises(InvalidRequest, match="Enter the client secret"):
        update_provider(actor=owner, issuer=provider.tls_issuer)
    settings.OUTBOUND_PRIVATE_NETWORKS = []
    with pytest.raises(InvalidRequest, match=r"private|public"):
        update_provider(actor=owner, issuer=provider.tls_issuer, client_secret="a")
    assert enter().status_code == 503
    assert update_provider(actor=owner, issuer=provider.issuer, name="Down").name == "Down"


@pytest.mark.parametrize(("client_id", "posts_secret"), [("only-basic", True), ("only-post", False)])
def test_the_secret_is_sent_in_the_way_that_the_client_is_registered_for(owner, client_id, posts_secret):
    row = update_provider(actor=owner, client_id=client_id)
    IdentityProvider.objects.update(endpoints=row.endpoints | {"posts_secret": posts_secret})
    assert signed_in_as(enter().client) == ADA
