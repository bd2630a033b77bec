"""The pages and the API say when a provider or a directory sends only names, and what to change."""

from __future__ import annotations

import pytest

from tenants.models import IdentityProvider, Membership
from tests.conftest import set_role
from tests.sign_in.hosted_providers import by_lasting_id, by_user_name, entra_id, google, hire, okta, sign_in_at
from tests.sign_in.saml_provider import make_provider
from tests.sign_in.visitor import text_of
from tests.tenants.directory import ADA, Directory

pytestmark = pytest.mark.django_db


@pytest.fixture
def read_warnings(alice, api, browser):
    def read(route, page):
        body = api(alice).get(f"/api/v1/{route}").json()
        warnings = body.get("items", [body])[0]["warnings"]
        set_role("flowplane_system")
        shown = browser(alice).get(page)
        set_role("flowplane_system")
        assert shown.status_code == 200
        text = text_of(shown)
        assert [text.count(it) for it in warnings] == [1] * len(warnings)
        assert text.count("can be reused") == " ".join(warnings).count("can be reused")
        return " ".join(warnings)

    return read


@pytest.fixture
def provider_warning(read_warnings):
    return lambda: read_warnings("organizations/current/identity-provider", "/company-sign-in")


@pytest.fixture
def scim_warning(read_warnings):
    return lambda: read_warnings("scim-tokens", "/scim-tokens")


@pytest.mark.parametrize("service", [okta, google, by_user_name])
def test_the_providers_page_warns_until_a_lasting_id_arrives(alice, provider_warning, service):
    corp, employee = make_provider(alice), hire(ADA)
    sign_in_at(service, corp, employee)
    assert "identified 1 member only by an address or a user name" in provider_warning()

    sign_in_at(by_lasting_id, corp, employee)

    assert provider_warning() == ""


def test_it_warns_of_the_links_of_an_earlier_release_before_anybody_signs_in(alice, provider_warning):
    corp, employee = make_provider(alice), hire(ADA)
    IdentityProvider.objects.update(requests_persistent_id=False)
    sign_in_at(entra_id, corp, employee)
    Membership.objects.update(name_digest="", object_digest="")
    assert "select “Ask for a persistent name ID”" in provider_warning()

    sign_in_at(entra_id, corp, employee)

    assert provider_warning() == ""


def test_the_scim_page_warns_once_until_the_mapping_has_changed(alice, scim_warning):
    Directory(alice)
    directory = Directory(alice)
    entry = directory.add(ADA, externalId="ada")
    assert "such as “ada”" in scim_warning()
    assert "objectId instead of mailNickname" in scim_warning()

    directory.patch(entry, ("replace", "externalId", hire(ADA).object_id))

    assert scim_warning() == ""


def test_oktas_default_external_id_causes_no_warning(alice, scim_warning):
    Directory(alice).add(ADA, externalId="00ujl29u0le5T6Aj10h7")

    assert scim_warning() == ""


def test_a_directory_that_sends_only_user_names_causes_the_warning(alice, scim_warning):
    Directory(alice).add(ADA)

    assert f"a user name without an externalId, such as “{ADA}”" in scim_warning()


@pytest.mark.parametrize("service", [okta, google])
def test_a_provider_of_an_earlier_release_is_warned_of_and_its_member_stays(alice, provider_warning, service):
    corp, employee = make_provider(alice), hire(ADA)
    IdentityProvider.objects.update(requests_persistent_id=False)
    sign_in_at(service, corp, employee)
    Membership.objects.update(name_digest="")
    members = set(Membership.objects.values_list("pk", flat=True))
    assert "select “Ask for a persistent name ID”" in provider_warning()

    assert sign_in_at(service, corp, employee).status_code == 302
    assert "identified 1 member" in provider_warning()

    IdentityProvider.objects.update(requests_persistent_id=True)
    assert sign_in_at(by_lasting_id, corp, employee).status_code == 302
    assert (provider_warning(), set(Membership.objects.values_list("pk", flat=True))) == ("", members)
