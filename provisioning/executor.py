"""Find a region's backend and execute actions on it."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from enum import Enum
from functools import cache
from pathlib import Path
from typing import Any, assert_never

from django.apps import apps
from django.conf import settings
from django.utils.module_loading import import_string

from common.errors import Temporary
from provisioning.backends.base import ClusterBackend, DnsRecords
from provisioning.backends.engine.stores.store import BackupStore
from provisioning.backends.kubernetes.settings import KubernetesSettings, RequestBudget, read_values
from provisioning.backends.local.backend import LocalBackend
from provisioning.backends.local.settings import LocalSettings
from provisioning.domain.former import FormerHook
from provisioning.domain.operator_notes import with_note
from provisioning.domain.spec import DesiredCluster
from provisioning.planner import (
    Action,
    ContinueAfterLoss,
    DeleteFormerData,
    DiscardPrevious,
    FinishDeletion,
    PrepareRelease,
    RemoveCluster,
    RepairDrift,
    RestoreData,
    RetireNodes,
    SetFreeze,
    StartEngine,
    StopEngine,
    StopFormerEngine,
    TakeBackup,
    Wait,
)


def _create_local_backend(region_slug: str) -> ClusterBackend:
    return LocalBackend(
        LocalSettings(
            region_home=settings.HOME_DIR / region_slug,
            ca_cert=settings.CA_CERT_FILE,
            ca_key=settings.CA_KEY_FILE,
            ports=settings.ENGINE_PORTS,
            releases=settings.ENGINE_RELEASES,
            engine_user=settings.ENGINE_USER or None,
            sleeper_percent=settings.ENGINE_SLEEPER_PERCENT,
            disk_share_percent=settings.ENGINE_DISK_SHARE_PERCENT,
            memory_budget_mib=settings.ENGINE_MEMORY_MIB,
            log_server_program=settings.ENGINE_LOG_SERVER_PROGRAM,
            private_networks=tuple(map(str, settings.ENGINE_PRIVATE_NETWORKS)),
            proxy=settings.OUTBOUND_PROXY,
            machine_home=settings.HOME_DIR,
            list_client_ports=_list_local_client_ports,
            store=store_of(region_slug),
        )
    )


def _list_local_client_ports() -> set[int]:
    """Return the ports on which the clusters of all local regions take clients."""
    # The model is not imported, so that a backend can be used without Django's settings.
    clusters = apps.get_model("provisioning", "Cluster").objects.live()
    rows = clusters.filter(region__backend="local").only("endpoint_grpc")
    return {row.client_port for row in rows}


def _create_kubernetes_backend(region_slug: str) -> ClusterBackend:
    """Create the backend. The import is lazy, because the Kubernetes client alone takes 35 MiB of memory."""
    backend_class: Callable[[KubernetesSettings], ClusterBackend] = import_string(
        "provisioning.backends.kubernetes.backend.KubernetesBackend"
    )
    return backend_class(
        KubernetesSettings(
            region=region_slug,
            kubeconfig=_region_file(settings.KUBECONFIG_DIR, region_slug),
            chart=settings.CHART,
            ca_cert=settings.CA_CERT_FILE,
            ca_key=settings.CA_KEY_FILE,
            helm=settings.HELM,
            image=settings.ENGINE_IMAGE,
            values=read_values(_region_file(settings.REGION_VALUES_DIR, region_slug)),
            endpoint_port=settings.EDGE_PORT,
            checks_edge=settings.EDGE_CHECK,
            store=store_of(region_slug),
            budget=_budget(max(1, settings.REGION_REQUESTS_PER_SECOND)),
        )
    )


def _region_file(folder: Path | None, region_slug: str) -> Path | None:
    if not folder:
        return None
    return folder / f"{region_slug}.yaml"


def _budget(per_second: int) -> RequestBudget:
    return RequestBudget(per_second, burst=2 * per_second)


def store_of(region_slug: str) -> BackupStore | None:
    """Return the store with the backups and archives of a region's clusters: its own, or else the shared one."""
    return _build_store(settings.REGION_STORES.get(region_slug)) or shared_store()


def shared_store() -> BackupStore | None:
    """Return the store of the regions that have none of their own."""
    return _build_store(settings.BACKUP_STORE, is_shared=True)


def second_site_of(region_slug: str) -> BackupStore | None:
    """Return the store with a copy of a region's store.

    A cluster is copied there only if that store has all the labels that the cluster requires.
    """
    return _build_store(settings.SECOND_SITES.get(region_slug))


def previous_store_of(region_slug: str) -> BackupStore | None:
    """Return the store that a region had before its own, which may still have its clusters' folders."""
    own = store_of(region_slug)
    previous = _build_store(settings.PREVIOUS_STORES.get(region_slug)) or shared_store()
    if own and previous and previous.location != own.location:
        return previous
    return None


def all_stores() -> dict[str, BackupStore]:
    """Return every store that the settings name, by location."""
    named = (*settings.PREVIOUS_STORES.values(), *settings.SECOND_SITES.values(), *settings.REGION_STORES.values())
    stores = [shared_store(), *map(_build_store, named)]
    return {store.location: store for store in stores if store}


def _build_store(values: Mapping[str, Any] | None, *, is_shared: bool = False) -> BackupStore | None:
    if not values:
        return None
    return BackupStore(**values, master_keys=settings.MASTER_KEYS, is_shared=is_shared)


# Backend factories, by `Region.backend`.
BACKENDS: dict[str, Callable[[str], ClusterBackend]] = {
    "local": _create_local_backend,
    "kubernetes": _create_kubernetes_backend,
}


@cache
def backend_of(region_slug: str, backend: str) -> ClusterBackend:
    """Return a region's backend. Each process has one instance per region."""
    return BACKENDS[backend](region_slug)


@cache
def dns_records() -> DnsRecords:
    """Return the DNS records of moved clusters. The import is lazy, because it loads the Kubernetes client."""
    records_class: Callable[[Path | None], DnsRecords] = import_string(
        "provisioning.backends.kubernetes.dns.ExternalNameRecords"
    )
    if settings.DNS_KUBECONFIG is None:
        raise Temporary(with_note("The cluster’s DNS record cannot be written.", "Set FLOWPLANE_DNS_KUBECONFIG."))
    return records_class(settings.DNS_KUBECONFIG)


class ActionResult(Enum):
    """The result of executing an action."""

    NONE = "nothing was started"
    STARTED = "continues in the background"
    # Backends report completion only for removals and for actions on a former engine.
    COMPLETED = "completed"


def execute(action: Action, backend: ClusterBackend, desired: DesiredCluster, *, fencing_token: int) -> ActionResult:
    """Start the action. Returns quickly, and is idempotent.

    Raises whatever the backend raises: `Temporary`, `Permanent`, or `Fenced`.
    """
    match action:
        case PrepareRelease():
            backend.prepare(desired.release)
        case StartEngine(node_ids):
            backend.start(desired, node_ids, fencing_token=fencing_token)
        case StopEngine(node_ids):
            backend.stop(desired, node_ids, fencing_token=fencing_token)
        case RetireNodes(node_ids):
            backend.retire(desired, node_ids, fencing_token=fencing_token)
        case RemoveCluster():
            is_completed = backend.delete(desired.cluster_id, fencing_token=fencing_token)
            return _result_of(is_completed=is_completed)
        case FinishDeletion():
            # Nothing is left to delete, but the call gives the region the current fencing token. A soft-deleted row is
            # never reconciled again, so a delayed worker must not be able to start an engine for it.
            if not backend.delete(desired.cluster_id, fencing_token=fencing_token):
                raise Temporary("Some of the cluster’s resources have reappeared. They will be deleted first.")
            return ActionResult.NONE
        case StopFormerEngine() | DeleteFormerData():
            is_completed = FormerHook.EXECUTE(action, backend, desired, fencing_token)
            return _result_of(is_completed=is_completed)
        case Wait():
            return ActionResult.NONE
        case _:
            _start_task(action, backend, desired, fencing_token)
    return ActionResult.STARTED


def _result_of(*, is_completed: bool) -> ActionResult:
    if is_completed:
        return ActionResult.COMPLETED
    return ActionResult.STARTED


def _start_task(
    action: RepairDrift | TakeBackup | RestoreData | DiscardPrevious | SetFreeze | ContinueAfterLoss,
    backend: ClusterBackend,
    desired: DesiredCluster,
    fencing_token: int,
) -> None:
    match action:
        case RepairDrift():
            backend.repair(desired, fencing_token=fencing_token)
        case TakeBackup():
            backend.back_up(desired, fencing_token=fencing_token)
        case RestoreData():
            backend.restore(desired, fencing_token=fencing_token)
        case SetFreeze(node_id, number):
            backend.set_freeze(desired, node_id, number, fencing_token=fencing_token)
        case ContinueAfterLoss(node_id):
            backend.continue_after_loss(desired, node_id, fencing_token=fencing_token)
        case DiscardPrevious():
            backend.discard_previous(desired, fencing_token=fencing_token)
        case _:
            assert_never(action)
