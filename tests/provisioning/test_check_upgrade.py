"""`check_upgrade` names what the release's checklist concerns in an installation, and nothing else."""

from __future__ import annotations

from datetime import date
from io import StringIO

import pytest
from django.core.management import call_command

from billing.models import Seller, VatRate
from provisioning.models import Cluster, Region
from tests.conftest import set_role
from tests.factories import make_membership
from tests.provisioning.conftest import make_clusters
from tests.sign_in.hosted_providers import by_lasting_id, hire, okta, sign_in_at
from tests.sign_in.saml_provider import make_provider
from tests.tenants.directory import ADA, Directory

pytestmark = pytest.mark.django_db


def list_findings():
    set_role("flowplane_system")
    output = StringIO()
    call_command("check_upgrade", stdout=output)
    return [line.strip() for line in output.getvalue().splitlines() if line.startswith("  ")]


@pytest.mark.parametrize(
    ("seller", "vat_id", "countries"),
    [("DE", "DE136695976", ["CH", "NO"]), ("CH", "CHE116281710", ["AT", "DE", "NO"]), ("DE", "", [])],
)
def test_it_lists_the_rates_that_now_tax_across_the_border(seller, vat_id, countries):
    Seller.objects.create(legal_name="Seller", country=seller, vat_id=vat_id)
    for country, percent in {"AT": 20, "CH": 20, "DE": 20, "GB": 0, "NO": 20}.items():
        VatRate.objects.create(country=country, month=date(2027, 1, 1), percent=percent)

    assert list_findings() == [f"20 % in {country} from January 2027" for country in countries]


def test_it_lists_each_kubernetes_region_with_a_sleeping_cluster_once(acorn):
    for slug, backend in {"asleep": "kubernetes", "awake": "kubernetes", "machine": "local"}.items():
        Region.objects.create(slug=slug, name=slug, backend=backend, domain=f"{slug}.example")
        make_clusters(acorn, 2, region=slug)
    Cluster.objects.exclude(region="awake").update(sleeps_when_unused=True, is_asleep=True)

    assert list_findings() == ["The region asleep"]


def test_it_lists_an_organization_until_its_provider_sends_a_lasting_id(acorn, alice, charlie):
    corp, employee = make_provider(alice), hire(ADA)
    sign_in_at(okta, corp, employee)
    assert list_findings() == [f"The organization {acorn.name} ({acorn.pk})"]

    sign_in_at(by_lasting_id, corp, employee)

    assert list_findings() == []


def test_it_lists_an_organization_until_its_directory_sends_a_lasting_id(acorn, alice, charlie):
    directory = Directory(alice)
    entry = directory.add(ADA, externalId="ada")
    assert list_findings() == [f"The organization {acorn.name} ({acorn.pk})"]

    directory.patch(entry, ("replace", "externalId", hire(ADA).object_id))

    assert list_findings() == []


def test_it_lists_only_the_organization_in_which_a_members_account_is_unconfirmed(acorn, birch, bob, charlie):
    make_membership(birch, user=bob.user, role="viewer")
    bob.user.unconfirmed_organization_ids = [acorn.pk]
    bob.user.save()

    assert list_findings() == [f"The organization {acorn.name} ({acorn.pk})"]
