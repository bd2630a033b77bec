"""Which claims without a volume are replaced because the region's values have changed since they were created."""

from dataclasses import replace

import pytest

from provisioning.backends.kubernetes.objects.claims import volume_mib
from provisioning.backends.kubernetes.objects.pods import Pod
from provisioning.backends.kubernetes.unbound_claims import find_outdated_claims
from provisioning.backends.kubernetes.workload import Workload
from tests.provisioning.backends import kubernetes_objects as single

NEEDED_MIB = volume_mib(single.DESIRED.disk_mib)
SETTINGS = replace(single.SETTINGS, values={"storage": {"className": "fast"}})


def build_claim_spec(storage_class, mib=NEEDED_MIB):
    return {"storageClassName": storage_class, "resources": {"requests": {"storage": f"{mib}Mi"}}}


def is_replaced(template, claim, claim_age_seconds):
    stateful_set = single.workload(age_seconds=100)
    stateful_set["spec"]["volumeClaimTemplates"] = [{"spec": template}]
    metadata = {"name": "data-engine-0", "creationTimestamp": single.stamp(claim_age_seconds)}
    pods = {0: Pod(single.pod(phase="Pending"))}
    workload = Workload(stateful_set, pods, ({"metadata": metadata, "spec": claim},), read_at=single.NOW)
    return find_outdated_claims(single.DESIRED, workload, SETTINGS) == [0]


@pytest.mark.parametrize("changed", [build_claim_spec("encrypted"), build_claim_spec("fast", 2 * NEEDED_MIB)])
def test_a_claim_that_a_webhook_has_changed_stays_because_its_successor_would_be_changed_too(changed):
    assert not is_replaced(build_claim_spec("fast"), changed, claim_age_seconds=99)


def test_a_claim_from_a_template_with_an_earlier_class_is_replaced():
    assert is_replaced(build_claim_spec("fsat"), build_claim_spec("fsat"), claim_age_seconds=99)


def test_a_claim_that_an_earlier_stateful_set_has_left_is_judged_by_its_own_class():
    assert is_replaced(build_claim_spec("fast"), build_claim_spec("fsat"), claim_age_seconds=200)
    assert not is_replaced(build_claim_spec("fast"), build_claim_spec("fast"), claim_age_seconds=200)
