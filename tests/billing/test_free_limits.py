"""What an account can get on the free plan is bounded, however many organizations it creates or hands over."""

from importlib import import_module
from pathlib import Path

import pytest
from django.db import connection

from billing.entitlements import plan_of
from billing.errors import LimitReached
from billing.models import LimitException, Plan
from billing.plans import FREE
from provisioning import migrations, services
from tenants.models import Membership, User
from tests.console.pages import page
from tests.factories import make_membership, make_organization
from tests.operator_site import pages as operator_pages
from tests.operator_site.conftest import operator, site
from tests.provisioning.conftest import cluster_request, put_on_plan, region

__all__ = ["operator", "region", "site"]


def create(client):
    return client.post("/api/v1/organizations", {"name": "More"}, format="json")


def hand_over(client, person):
    return client.post("/api/v1/organizations/current/transfer", {"member_id": person.membership.pk}, format="json")


def test_the_fourth_organization_needs_a_larger_plan_or_an_operator(api, browser, site, alice):
    client = api(alice)
    assert [create(client).status_code for _ in range(3)] == [201, 201, 403]
    assert create(client).json().items() >= {"code": "entitlement_exceeded", "limit": 3, "used": 3}.items()
    assert "reached its limit" in browser(alice).post(page("organization_new"), {"name": "More"}).text
    assert alice.user.memberships.count() == 3

    put_on_plan(alice, "team")
    assert [create(client).status_code for _ in range(2)] == [201, 403]

    inline = {"memberships-TOTAL_FORMS": 0, "memberships-INITIAL_FORMS": 0}
    assert not operator_pages.change(site, alice.user, max_free_organizations=4, **inline)
    assert [create(client).status_code for _ in range(2)] == [201, 403]


def test_handing_over_frees_no_place_even_after_leaving(api, alice, bob, birch, settings):
    settings.FREE_ORGANIZATIONS = 1
    for giver, taker in ((alice, bob), (bob, alice), (alice, bob)):
        assert hand_over(api(giver), taker).status_code == 204
    Membership.objects.filter(pk=alice.membership.pk).update(organization=birch)
    outsider = api(alice)
    outsider.credentials()
    assert {create(client).json()["code"] for client in (outsider, api(bob))} == {"entitlement_exceeded"}


def test_a_member_at_the_limit_can_take_only_an_organization_on_another_plan(api, alice, bob):
    User.objects.filter(pk=bob.user.pk).update(max_free_organizations=0)
    refusal = hand_over(api(alice), bob).json()
    assert (refusal["code"], "used" in refusal) == ("entitlement_exceeded", False)
    put_on_plan(alice, "team")
    assert hand_over(api(alice), bob).status_code == 204


@pytest.mark.usefixtures("region")
def test_the_free_plan_fits_two_resilient_clusters_but_no_large_one(alice):
    Plan.objects.filter(pk=FREE.slug).update(max_memory_mib=FREE.max_memory_mib)
    with pytest.raises(LimitReached, match="of memory"):
        services.create_cluster(actor=alice.actor, request=cluster_request(size="single-4g"))
    for name in ("orders", "copy"):
        services.create_cluster(actor=alice.actor, request=cluster_request(name=name, size="resilient"))


@pytest.mark.usefixtures("region")
@pytest.mark.parametrize(
    ("size", "max_clusters", "promise", "limit"),
    [
        ("small", 2, {}, 3840),
        ("single-4g", 2, {}, 8192),
        ("single-4g", 9, {}, None),
        ("small", 2, {"max_clusters": 10}, 40960),
        ("single-4g", 2, {"max_memory_mib": 5000}, 5000),
    ],
)
def test_an_upgrade_sets_the_limits_above_present_use(alice, bob, size, max_clusters, promise, limit):
    if promise:
        LimitException.objects.create(organization=alice.organization, **promise)
    Plan.objects.update(max_clusters=max_clusters)
    services.create_cluster(actor=alice.actor, request=cluster_request(size=size))
    for _ in range(4):
        make_membership(make_organization(), user=alice.user, role="owner")

    (file,) = Path(migrations.__file__).parent.glob("*_limits_above_present_use.py")
    migration = import_module(f"{migrations.__name__}.{file.stem}")
    with connection.cursor() as cursor:
        cursor.execute(migration.ORGANIZATIONS)
        cursor.execute(migration.MEMORY)

    assert dict(Plan.objects.values_list("pk", "max_memory_mib")) == {"free": limit and 3840, "team": None}
    assert plan_of(alice.organization.pk).max_memory_mib == limit
    assert [User.objects.get(pk=person.user.pk).max_free_organizations for person in (alice, bob)] == [6, None]
