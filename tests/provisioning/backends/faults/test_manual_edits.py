"""Manual edits and deletions are repaired in one reconciliation, and third-party metadata is kept."""

from __future__ import annotations

from datetime import timedelta
from functools import partial
from typing import Any

import pytest
from django.db.models.functions import Now

from common.errors import Temporary
from provisioning import workqueue
from provisioning.backends.kubernetes.repair_limit import MAX_REPAIRS
from provisioning.models import Cluster
from provisioning.planner import RepairDrift, next_action
from tests.kubernetes import Namespace
from tests.provisioning.backends.contract import await_change, follow, with_retries
from tests.provisioning.backends.faults.customers import Customers, desired_of, loop_until
from tests.provisioning.backends.faults.region import ProxiedRegion
from tests.provisioning.backends.kubernetes_edits import EDITS

pytestmark = [pytest.mark.kubernetes]
THIRD_PARTY_KEY = "other.example/note"
# The certificate is reissued rather than restored.
REISSUED = ("secret/engine-tls",)


def managed_parts(obj: dict[str, object]) -> tuple[object, ...]:
    """Return the parts of an object that Flowplane manages."""
    return obj.get("spec"), obj.get("data"), obj.get("automountServiceAccountToken")


def objects_in(namespace: Namespace) -> dict[str, Any]:
    """Return the current state of each object in `EDITS`."""
    return dict(zip(EDITS, namespace.get(*EDITS)["items"], strict=True))


def tamper(name: str, obj: Any) -> None:
    """Edit an object and add a third-party annotation and label."""
    EDITS[name](obj)
    for where in ("annotations", "labels"):
        obj["metadata"].setdefault(where, {})[THIRD_PARTY_KEY] = "kept"


def test_each_kind_is_repaired_in_place_and_keeps_third_party_metadata(region: ProxiedRegion) -> None:
    desired = region.healthy()
    namespace, uids = region.namespace(desired), region.uids(desired)
    before = objects_in(namespace)
    for name in EDITS:
        namespace.edit(name, partial(tamper, name))
    assert next_action(desired, with_retries(region.backend.observe, desired)) == RepairDrift()

    with_retries(region.backend.repair, desired, fencing_token=region.next_token())

    region.await_converged(desired)
    assert region.uids(desired) == uids
    after = objects_in(namespace)
    for name, old in before.items():
        now = after[name]
        assert now["metadata"]["annotations"][THIRD_PARTY_KEY] == "kept", name
        assert now["metadata"]["labels"][THIRD_PARTY_KEY] == "kept", name
        assert name in REISSUED or managed_parts(now) == managed_parts(old), name
    region.remove(desired)


@pytest.mark.chaos
def test_deleted_objects_are_recreated_automatically(customers: Customers) -> None:
    """The watch reports the change and a reconciliation repairs it without restarting the pod."""
    row, region = customers.new().healthy(), customers.region
    desired = desired_of(row.pk)
    before = region.uids(desired)
    Cluster.objects.filter(pk=row.pk).update(due_at=Now() + timedelta(hours=1))
    output: list[str] = []

    def delete() -> None:
        output.append(region.namespace(desired).kubectl("delete", *EDITS, "--cascade=orphan"))

    with follow(region.harness.another_backend(), row.pk, delete) as changes:
        await_change(changes, row.pk, lambda: bool(output))
    workqueue.enqueue(row.pk)
    loop_until(lambda: next_action(desired, region.harness.backend.observe(desired)) is None)
    region.await_converged(desired)

    kept = {name: uid for name, uid in region.uids(desired).items() if before[name] == uid}
    assert {"Pod/engine-0", "PersistentVolumeClaim/data-engine-0"} <= set(kept)
    assert len(kept) <= len(before) - len(EDITS)


@pytest.mark.chaos
def test_repairs_stop_when_another_writer_keeps_reverting_them(region: ProxiedRegion) -> None:
    desired = region.healthy()
    edits = {"spec": {"publishNotReadyAddresses": False}}
    for _ in range(MAX_REPAIRS):
        region.patch(desired, "service/engines", edits)
        region.backend.repair(desired, fencing_token=region.next_token())
    region.patch(desired, "service/engines", edits)
    sent = len(region.proxy.requests)
    with pytest.raises(Temporary, match="keeps changing"):
        region.backend.repair(desired, fencing_token=region.next_token())

    assert len(region.proxy.requests) == sent
    region.another_backend().repair(desired, fencing_token=region.next_token())
    region.await_converged(desired)
    region.remove(desired)
