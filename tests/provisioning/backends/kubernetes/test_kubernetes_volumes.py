"""A resize on Kubernetes succeeds, and is billed, only when its volumes have grown. The tests act as the driver."""

import json
from dataclasses import replace

import pytest
from django.db.models.functions import Now

from billing.models import UsageSpan
from provisioning import services
from provisioning.domain.enums import StepKind
from provisioning.models import Cluster
from tests.provisioning.backends.contract_harnesses import new_cluster, reconcile_fully, suspend
from tests.provisioning.backends.faults.customers import SLUG, Customers, reconciliations
from tests.provisioning.backends.faults.region import DirectRegion
from tests.provisioning.backends.kubernetes_harness import (
    NEXT,
    SMALL,
    KubernetesHarness,
    make_settings,
    with_storage_class,
)

pytestmark = pytest.mark.kubernetes

WAITING = "has not expanded the volume from 2,560 to 4,608 MiB"
without_expansion = pytest.mark.parametrize("may_expand", [False])


@pytest.fixture
def may_expand():
    return True


@pytest.fixture
def region_settings(kubernetes, tmp_path, may_expand):
    return with_storage_class(kubernetes, make_settings(kubernetes, tmp_path), may_expand=may_expand)


@pytest.fixture
def customer(committed, kubernetes, region_settings):
    customers = Customers(DirectRegion(kubernetes, region_settings))
    customers.add_region(SLUG, region_settings)
    yield customers.new()
    customers.clean_up()


@pytest.fixture
def cluster(customer):
    return customer.healthy()


@pytest.fixture
def namespace(kubernetes, cluster):
    return kubernetes.inside(f"fp-{cluster.pk}")


def resize(customer, cluster, size="small-plus"):
    return customer.request_change(services.resize_cluster, cluster, size=size)


def await_message(cluster, message=WAITING):
    return next(result for result in reconciliations(cluster) if message in result.waits_for)


def report(namespace, **status):
    change = json.dumps({"status": status})
    namespace.kubectl("patch", "pvc/data-engine-0", "--subresource=status", "--type=merge", "-p", change)


def give_up(namespace, size):
    statuses = {"storage": "ControllerResizeInfeasible"}
    report(namespace, allocatedResourceStatuses=statuses, allocatedResources={"storage": size})


def billed_sizes(cluster):
    return set(UsageSpan.objects.filter(resource=cluster.pk, meter="running_time").values_list("size", flat=True))


def pod_uid(namespace):
    return namespace.get("pod/engine-0")["metadata"]["uid"]


@without_expansion
def test_a_class_without_expansion_fails_the_resize_before_any_restart(customer, cluster, namespace):
    before = pod_uid(namespace)

    operation = resize(customer, cluster)
    customer.run(cluster)

    assert customer.view(operation).error_code == "resize_failed"
    assert "restore a backup into a new cluster" in customer.view(operation).error_message
    assert cluster.size_id == "small"
    assert billed_sizes(cluster) == {"small"}
    assert pod_uid(namespace) == before


@without_expansion
def test_a_cluster_that_was_resized_while_suspended_resumes_with_its_previous_size(customer, cluster):
    customer.request_change(services.suspend_cluster, cluster)
    customer.run(cluster)
    resize(customer, cluster)
    customer.run(cluster)

    operation = customer.request_change(services.resume_cluster, cluster)
    customer.run(cluster)

    assert customer.view(operation).state == "succeeded"
    assert cluster.size_id == "small"
    assert billed_sizes(cluster) == {"small"}


def test_the_node_restarts_only_once_its_volume_has_grown(customer, cluster, namespace):
    before = pod_uid(namespace)
    operation = resize(customer, cluster)
    assert await_message(cluster).observed.node(0).lacks_disk
    assert pod_uid(namespace) == before
    assert billed_sizes(cluster) == {"small"}

    report(namespace, capacity={"storage": "5Gi"})
    customer.run(cluster)

    assert customer.view(operation).state == "succeeded"
    assert billed_sizes(cluster) == {"small", "small-plus"}


def pass_deadline(cluster):
    cluster.operations.exclude(deadline_at=None).update(deadline_at=Now())
    Cluster.objects.filter(pk=cluster.pk).exclude(rollout_deadline=None).update(rollout_deadline=Now())


def test_an_expansion_that_never_ends_fails_by_the_deadline(customer, cluster, namespace):
    before = pod_uid(namespace)
    operation = resize(customer, cluster)
    await_message(cluster)

    pass_deadline(cluster)
    customer.run(cluster)

    assert WAITING in customer.view(operation).error_message
    assert cluster.size_id == "small"
    assert billed_sizes(cluster) == {"small"}
    assert pod_uid(namespace) == before


def test_a_file_system_that_does_not_grow_at_the_restart_is_rolled_back(customer, cluster, namespace):
    operation = resize(customer, cluster)
    await_message(cluster)
    report(namespace, conditions=[{"type": "FileSystemResizePending", "status": "True"}])
    next(it for it in reconciliations(cluster) if it.action.step is StepKind.AWAIT_HEALTHY and WAITING in it.waits_for)

    pass_deadline(cluster)
    customer.run(cluster)

    assert customer.view(operation).error_code == "resize_failed"
    assert billed_sizes(cluster) == {"small"}
    assert namespace.get("pod/engine-0")["spec"]["containers"][0]["resources"]["limits"]["memory"] == "640Mi"


def test_an_infeasible_expansion_is_rolled_back(customer, cluster, namespace):
    before = pod_uid(namespace)
    operation = resize(customer, cluster)
    await_message(cluster)

    give_up(namespace, "4608Mi")
    customer.run(cluster)

    assert customer.view(operation).error_code == "resize_failed"
    assert billed_sizes(cluster) == {"small"}
    assert pod_uid(namespace) == before
    # With a smaller limit, Kubernetes would refuse every change of the claim.
    assert namespace.get("limitrange/engine")["spec"]["limits"][1]["max"] == {"storage": "4608Mi"}


def test_a_smaller_expansion_can_follow_an_infeasible_one(customer, cluster, namespace):
    resize(customer, cluster, "single-4g")
    await_message(cluster, "has not expanded")
    give_up(namespace, "16896Mi")
    customer.run(cluster)

    resize(customer, cluster)
    await_message(cluster)

    assert namespace.get("pvc/data-engine-0")["spec"]["resources"]["requests"] == {"storage": "4608Mi"}


@without_expansion
def test_a_cluster_whose_volume_is_too_small_already_still_upgrades_and_resumes(kubernetes, region_settings):
    harness = KubernetesHarness(region_settings, kubernetes)
    with new_cluster(harness) as first:
        assert not reconcile_fully(harness, first).node(0).lacks_disk
        larger = replace(first, size=replace(SMALL, disk_mib=SMALL.disk_mib + 1))

        assert harness.backend.reserve(larger, [0], fencing_token=harness.next_token()) == ""
        upgraded = replace(larger, release=NEXT)
        reconcile_fully(harness, upgraded)
        suspend(harness, upgraded)
        observed = reconcile_fully(harness, upgraded)

        assert observed.available
        assert observed.node(0).lacks_disk


def test_a_disk_is_expanded_without_a_restart(customer, cluster, namespace):
    before = pod_uid(namespace)
    operation = customer.request_change(services.expand_disk, cluster, disk_gib=2)
    next(it for it in reconciliations(cluster) if any(WAITING in side.waits_for for side in it.side_results.values()))
    assert Cluster.objects.get(pk=cluster.pk).disk_mib == 1024

    report(namespace, capacity={"storage": "4608Mi"})
    customer.run(cluster)
    customer.run(cluster)

    (template,) = namespace.get("statefulset/engine")["spec"]["volumeClaimTemplates"]
    assert customer.view(operation).state == "succeeded"
    assert template["spec"]["resources"]["requests"]["storage"] == "4608Mi"
    assert pod_uid(namespace) == before


def test_a_disk_is_expanded_beside_a_resize_that_waits(customer, cluster, namespace):
    change = resize(customer, cluster)
    await_message(cluster)

    expansion = customer.request_change(services.expand_disk, cluster, disk_gib=4)
    next(it for it in reconciliations(cluster) if any("8,704" in side.waits_for for side in it.side_results.values()))
    report(namespace, capacity={"storage": "8704Mi"})
    customer.run(cluster)

    assert [customer.view(it).state for it in (change, expansion)] == ["succeeded"] * 2
    assert cluster.size_id == "small-plus"
    assert cluster.disk_mib == 4096


@without_expansion
def test_a_class_without_expansion_fails_an_expansion(customer, cluster):
    operation = customer.request_change(services.expand_disk, cluster, disk_gib=2)
    customer.run(cluster)

    assert customer.view(operation).error_code == "resize_failed"
    assert cluster.disk_mib == 1024
