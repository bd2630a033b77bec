"""Self-tests of a Kubernetes region with real pods, under the documented role."""

import json
from dataclasses import replace

import pytest

from common.errors import Permanent
from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.backends.kubernetes.objects.kinds import LIMITS
from provisioning.models import Region
from provisioning.services.self_tests import runs
from tests.provisioning.backends.kubernetes_harness import EDGE, real_region
from tests.provisioning.self_tests.commands import checks_with, run_self_test

pytestmark = [pytest.mark.kubernetes, pytest.mark.engine]


@pytest.fixture(scope="module")
def sound(kubernetes, tmp_path_factory):
    with real_region(kubernetes, tmp_path_factory.mktemp("region")) as region:
        yield region


@pytest.fixture
def configure(add_region, sound, kubernetes):
    """A function that adds the region with these values. Afterwards, nothing of its test may be left."""

    def add(**values):
        backend = KubernetesBackend(replace(sound, values={**sound.values, **values}))
        add_region(backend, "kubernetes", kubernetes.domain)
        return backend

    yield add
    test = Region.objects.get(pk="north").self_tests.get()
    remaining = kubernetes.kubectl("get", "namespaces,persistentvolumes")
    assert str(test.pk) not in remaining
    assert str(test.neighbor_id) not in remaining
    assert not KubernetesBackend(sound).bucket().cluster_ids()


@pytest.fixture
def retaining_class(kubernetes):
    """The name of a StorageClass that keeps volumes, as the chart recommends."""
    standard = kubernetes.get("storageclass/standard")
    kubernetes.apply(json.dumps({**standard, "metadata": {"name": "retaining"}, "reclaimPolicy": "Retain"}))
    yield "retaining"
    kubernetes.kubectl("delete", "storageclass/retaining")


def test_a_sound_region_passes_and_retains_no_volume(retaining_class, configure):
    configure(storage={"className": retaining_class})
    test = run_self_test("north")
    # rclone has no token service, and the testbed's edge has no waker.
    others = {result.check: result.outcome for result in test.checks if result.outcome != "passed"}
    assert others == {"scoped_key": "warning", "wake": "not_applicable"}


def test_drift_an_open_management_port_and_a_blocked_store_fail(configure, monkeypatch):
    backend = configure(
        networkPolicy={"clientsFrom": EDGE, "managementFrom": [{"namespaceSelector": {}}]},
        backupStore={"network": {"cidr": "127.0.0.1/32", "port": 1}},
    )
    repair = backend.repair

    def repair_in_vain(desired, **arguments):
        repair(desired, **arguments)
        change = {"spec": {"limits": [{"type": "Container", "max": {"memory": "1Gi"}}]}}
        backend._api.merge(LIMITS, f"fp-{desired.cluster_id}", "engine", change)

    monkeypatch.setattr(backend, "repair", repair_in_vain)
    test = run_self_test("north")
    assert checks_with(test, "failed") == ["drift", "isolation", "backup"]
    assert checks_with(test, "not_checked") == ["restore"]


@pytest.mark.parametrize(
    ("check", "values"),
    [
        ("image", {"image": {"repository": "localhost/absent", "pullPolicy": "Never"}}),
        ("volume", {"storage": {"className": "absent"}}),
    ],
)
def test_a_failed_start_names_its_cause(configure, check, values):
    def end_wait(reason):
        """Spare the five minutes in which the region might still recover."""
        if f"waiting for its {check}" in reason:
            raise Permanent(reason)

    configure(**values)
    test = runs.run_now(Region.objects.get(pk="north"), runs.RunOptions(on_wait=end_wait))
    assert checks_with(test, "failed") == [check]
    assert checks_with(test, "passed") == ["settings", "cleanup"]
