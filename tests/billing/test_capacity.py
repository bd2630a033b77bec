"""Plans limit memory and disk, and operators make exceptions. A small cluster has 640 MiB and 1,024 MiB."""

import pytest

from billing.entitlements import plan_of
from billing.errors import LimitReached
from billing.models import LimitException, Plan
from provisioning import services
from provisioning.former.requests import start_on_new_engine
from tests.console.pages import page, size_options, text_of
from tests.operator_site import pages as operator_pages
from tests.operator_site.conftest import operator, site
from tests.provisioning.conftest import cluster_request, region
from tests.provisioning.rows import make_backup, make_healthy, put_on_former_engine

__all__ = ["operator", "region", "site"]

pytestmark = pytest.mark.usefixtures("region")


def create(person, name="orders", **fields):
    return services.create_cluster(actor=person.actor, request=cluster_request(name=name, **fields)).cluster


def limit(**limits):
    Plan.objects.update(max_clusters=9, **limits)


def test_all_nodes_count_and_the_error_says_what_is_missing(alice):
    limit(max_memory_mib=2560)
    create(alice, size="resilient")
    with pytest.raises(LimitReached, match=r"2,560 MiB of memory\. You use 1,920 MiB, and this needs 1,024") as caught:
        create(alice, "more", size="small-plus")
    assert caught.value.details == {"limit": 2560, "used": 1920, "resource": "memory_mib"}
    assert create(alice, "more").size_id == "small"


def test_a_suspended_cluster_keeps_its_room_and_a_copy_needs_its_own(alice):
    limit(max_disk_mib=2047)
    orders = create(alice)
    backup = make_backup(orders)
    services.suspend_cluster(actor=alice.actor, cluster_id=orders.pk)
    with pytest.raises(LimitReached, match="disk"):
        create(alice, "copy", from_backup=backup.pk)


def test_a_resize_needs_room_only_for_what_it_adds(alice):
    limit(max_memory_mib=1024)
    target = {"actor": alice.actor, "cluster_id": create(alice).pk}
    with pytest.raises(LimitReached, match="3,456 MiB more"):
        services.resize_cluster(size="single-4g", **target)
    services.preview(services.resize_cluster, size="small-plus", **target)
    limit(max_memory_mib=100)
    assert services.resize_cluster(size="micro", **target).cluster.size_id == "micro"


def test_nothing_comes_back_into_room_that_is_taken(alice):
    limit(max_memory_mib=1024)
    orders = create(alice)
    services.request_deletion(actor=alice.actor, cluster_id=orders.pk)
    payments = create(alice, "payments", size="small-plus")
    with pytest.raises(LimitReached, match="memory"):
        services.undo_deletion(actor=alice.actor, cluster_id=orders.pk)

    make_healthy(payments)
    shrinking = services.resize_cluster(actor=alice.actor, cluster_id=payments.pk, size="micro")
    services.undo_deletion(actor=alice.actor, cluster_id=orders.pk)
    with pytest.raises(LimitReached, match="memory"):
        services.cancel_operation(actor=alice.actor, operation_id=shrinking.pk)


def test_a_former_engines_cluster_needs_room_on_the_new_engine(alice):
    orders = create(alice)
    put_on_former_engine(orders, former_engine_runs=False)
    limit(max_memory_mib=500)
    with pytest.raises(LimitReached, match="memory"):
        start_on_new_engine(actor=alice.actor, cluster_id=orders.pk, size="small")


def test_an_exception_replaces_single_limits_of_one_organization(site, api, browser, alice, charlie):
    limit(max_memory_mib=100)
    own = {"organization": alice.organization.pk, "max_memory_mib": 1024, "max_clusters": 3}
    assert operator_pages.add(site, LimitException, **own, max_members=0).keys() == {"max_members"}
    assert not operator_pages.add(site, LimitException, **own)
    create(alice)

    assert plan_of(charlie.organization.pk).max_memory_mib == 100
    plan = api(alice).get("/api/v1/organizations/current").json()["plan"]
    assert [plan[f"max_{name}"] for name in ("clusters", "members", "memory_mib", "disk_mib")] == [3, 5, 1024, None]
    sizes = api(alice).get("/api/v1/catalogue").json()["plan_types"]
    assert [size["slug"] for size in sizes if not size["exceeds_limit"]] == ["micro"]
    form = text_of(browser(alice), page("cluster_new"))
    assert "1 of 3 clusters, 640 MiB of 1 GiB memory used" in form
    assert size_options(form)["640 MiB"][-1] == "Beyond your plan"
    assert "Up to 1 GiB" in text_of(browser(alice), page("organization"))
    shown = operator_pages.page(site, "tenants_organization_change", alice.organization.pk)
    assert "1 of 3 clusters, 640 of 1,024 MiB of memory" in shown
