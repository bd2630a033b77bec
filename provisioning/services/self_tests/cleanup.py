"""Delete what a self-test has created. This needs only the test's row, so any process can do it, and repeat it."""

from __future__ import annotations

from contextlib import suppress

from common.errors import ControlPlaneError, Permanent, Temporary
from provisioning import executor
from provisioning.backends.base import ClusterBackend, HasProbes
from provisioning.backends.engine.stores.cleanup import StoreFolder
from provisioning.backends.engine.stores.store import NoBackupStore
from provisioning.domain.self_tests import Check, CheckResult, Outcome
from provisioning.models import SelfTest
from provisioning.services.self_tests.checks import BRIEF_SECONDS, describe_failure
from provisioning.services.self_tests.temporary_cluster import CLEANUP_TOKEN, Waiter


def delete_resources(test: SelfTest, waiter: Waiter) -> CheckResult:
    """Delete the test's resources, and wait until the region and its store confirm that they are gone."""
    if test.results[Check.SETTINGS]["outcome"] == Outcome.FAILED:
        return CheckResult(Check.CLEANUP, Outcome.NOT_APPLICABLE, "The test has created nothing.")
    try:
        backend = executor.backend_of(test.region_id, test.region.backend)
        # The engine goes first, because it may still be writing to the store.
        waiter.retry(lambda: _delete_clusters(test, backend))
        with suppress(NoBackupStore):
            folder = StoreFolder(backend.bucket(), test.pk)
            waiter.at_most(BRIEF_SECONDS).retry(lambda: _empty(folder))
        retained = waiter.retry(lambda: _delete_volumes(test, backend))
    except ControlPlaneError as error:
        return describe_failure(test, Check.CLEANUP, error)
    if retained:
        return CheckResult(
            Check.CLEANUP,
            Outcome.WARNING,
            f"The region has not deleted these volumes: {', '.join(retained)}.",
            "Delete or reuse them yourself. Flowplane deletes only volumes that a driver has created for the test, "
            "and needs the permission to patch persistentvolumes for that.",
        )
    return CheckResult(Check.CLEANUP, Outcome.PASSED, "The temporary cluster, its data and its backup are gone.")


def _delete_clusters(test: SelfTest, backend: ClusterBackend) -> None:
    cluster_ids = [test.pk]
    if isinstance(backend, HasProbes):
        cluster_ids.append(test.neighbor_id)
    remaining = [it for it in cluster_ids if not backend.delete(it, fencing_token=CLEANUP_TOKEN)]
    if remaining:
        raise Temporary(f"The region is still deleting the temporary cluster {remaining[0]}.")


def _empty(folder: StoreFolder) -> None:
    if not (folder.delete_all() and folder.is_empty()):
        raise Temporary("The store still has objects of the temporary cluster.")


def _delete_volumes(test: SelfTest, backend: ClusterBackend) -> list[str]:
    """Return the names of the volumes that stay."""
    if isinstance(backend, HasProbes):
        # An operator may withhold this permission. The volume then stays, and the result names it.
        with suppress(Permanent):
            backend.probes.discard_volumes(test.pk)
    volumes = [volume for volume in backend.list_volumes() if volume.cluster_id == test.pk]
    for volume in volumes:
        if not volume.is_retained:
            raise Temporary(f"The region is still deleting the volume {volume.name}.")
    return [volume.name for volume in volumes]
