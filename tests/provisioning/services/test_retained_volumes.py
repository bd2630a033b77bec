"""A volume that outlasts its claim is listed as kept, and as an orphan, until it is gone."""

from dataclasses import replace
from uuid import uuid4

import pytest
from django.conf import settings

from common.errors import Conflict
from provisioning import services
from provisioning.backends.base import FoundVolume
from provisioning.backends.kubernetes.backend import KubernetesBackend
from provisioning.backends.kubernetes.retained_volumes import list_claimed_volumes
from provisioning.backends.kubernetes.settings import KubernetesSettings
from provisioning.models import Orphan
from provisioning.reconciler import periodic
from provisioning.services import deletion_reports, orphans
from tests.provisioning.backends.apiserver import Reply, client_of, kubeconfig, scripted
from tests.provisioning.conftest import cluster_request
from tests.provisioning.helpers import OPERATOR, create_healthy, reconcile_until_idle

CLAIM = "PersistentVolumeClaim data-engine-0"


@pytest.fixture
def cluster(alice, region):
    region.list_resources = lambda _: (f"{CLAIM}, volume pvc-1",)
    return create_healthy(alice, cluster_request())


def purge(alice, cluster):
    services.request_deletion(actor=alice.actor, cluster_id=cluster.pk, purge=True)
    reconcile_until_idle(cluster)
    periodic.clean_up_store()


def read_report(cluster):
    report = cluster.operations.get(kind="delete").deletion_report
    return report["removed"], [entry.partition(",")[0] for entry in report["kept"]]


def find_orphans():
    periodic.find_retained_volumes()
    return [entry.found for entry in Orphan.objects.filter(ended_at=None)]


def test_a_retained_volume_is_kept_until_an_operator_has_deleted_it(alice, cluster, region):
    region.volumes = [FoundVolume("pvc-1", cluster.pk, is_retained=True)]
    assert find_orphans() == []

    purge(alice, cluster)
    assert read_report(cluster) == ([CLAIM], ["PersistentVolume pvc-1"])
    assert find_orphans() == [["pvc-1"]]
    with pytest.raises(Conflict, match="Delete them in the region"):
        orphans.remove(actor=OPERATOR, orphan_id=Orphan.objects.get().pk)

    region.volumes = [FoundVolume("pvc-1", None, is_retained=True)]
    assert find_orphans() == [["pvc-1"]]
    region.volumes = []
    assert find_orphans() == []
    assert read_report(cluster) == ([CLAIM, "PersistentVolume pvc-1"], [])


@pytest.mark.parametrize(
    ("is_retained", "report"),
    [(False, ([f"{CLAIM}, volume pvc-1"], [])), (None, ([CLAIM], ["PersistentVolume pvc-1"]))],
)
def test_a_volume_is_reported_as_deleted_only_if_its_policy_says_so(alice, cluster, region, is_retained, report):
    region.volumes = [FoundVolume("pvc-1", cluster.pk, is_retained)]
    purge(alice, cluster)
    assert read_report(cluster) == report
    assert deletion_reports.may_keep_volumes(cluster.organization_id) == (is_retained is None)


def test_a_live_clusters_released_volume_is_an_orphan_until_it_is_bound_again(cluster, region):
    released = FoundVolume("pvc-0", cluster.pk, is_retained=True, is_released=True)
    region.volumes = [released, replace(released, name="of-another-program", cluster_id=None)]
    assert find_orphans() == [["pvc-0"]]
    region.volumes = [replace(released, is_released=False)]
    assert find_orphans() == []


@pytest.mark.parametrize(
    ("status", "policy", "phase", "is_retained"),
    [
        (200, "Retain", "Bound", True),
        (200, "Delete", "Bound", False),
        (200, "Delete", "Released", True),
        (403, "", "", None),
    ],
)
def test_kubernetes_tells_which_volumes_stay(tmp_path, status, policy, phase, is_retained):
    cluster_id = uuid4()
    claims = {"items": [{"spec": {"volumeName": "pvc-1"}}, {"spec": {}}]}
    volume = {
        "metadata": {"name": "pvc-1"},
        "spec": {"persistentVolumeReclaimPolicy": policy, "claimRef": {"namespace": f"fp-{cluster_id}"}},
        "status": {"phase": phase, "lastPhaseTransitionTime": "2020-01-01T00:00:00Z"},
    }
    with scripted(Reply(body=claims), by_path={"/api/v1/persistentvolumes/pvc-1": Reply(status, volume)}) as server:
        found = list_claimed_volumes(client_of(kubeconfig(tmp_path, server.port)), cluster_id)
    assert found == [FoundVolume("pvc-1", cluster_id, is_retained, is_released=phase == "Released")]


def test_a_self_test_discards_neither_a_teams_volume_nor_a_provided_disk(tmp_path):
    def build_volume(name, cluster_id, claim_uid):
        claim = {"namespace": f"fp-{cluster_id}", "uid": claim_uid}
        return {"metadata": {"name": name}, "spec": {"persistentVolumeReclaimPolicy": "Retain", "claimRef": claim}}

    test_id = uuid4()
    volumes = [
        build_volume("pvc-1", uuid4(), "1"),
        build_volume("pvc-2", test_id, "2"),
        build_volume("disk", test_id, "3"),
    ]
    with scripted(Reply(body={"items": volumes})) as server:
        region = KubernetesSettings(
            "r", kubeconfig(tmp_path, server.port), settings.CHART, settings.CA_CERT_FILE, settings.CA_KEY_FILE
        )
        KubernetesBackend(region).probes.discard_volumes(test_id)
    patched = [request.path.partition("?")[0] for request in server.requests if request.method == "PATCH"]
    assert patched == ["/api/v1/persistentvolumes/pvc-2"]
