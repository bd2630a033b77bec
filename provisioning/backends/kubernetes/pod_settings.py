"""Tell whether a pod has its region's present values, and whether a repair may give them to a template. Pure."""

from __future__ import annotations

from dataclasses import dataclass

from provisioning.backends.engine.start_settings import is_outdated
from provisioning.backends.kubernetes.objects.kinds import CONFIG_MAP, SECRET, WORKLOAD_KINDS
from provisioning.backends.kubernetes.objects.pods import Pod
from provisioning.backends.kubernetes.workload import Workload
from provisioning.domain.spec import DesiredCluster


@dataclass(frozen=True, slots=True)
class KeptKinds:
    """The kinds that a repair leaves alone. Objects of the `unpruned` kinds stay even if they are not desired."""

    unapplied: frozenset[str] = frozenset()
    unpruned: frozenset[str] = frozenset()


def has_outdated_settings(pod: Pod, workload: Workload, start_digest: str) -> bool:
    """Return whether a pod or a template has other settings than the region's present ones."""
    misses_store = any(workload.template.store) and not any(pod.store)
    return is_outdated(pod.settings_digest, start_digest, misses_store=misses_store)


def are_untried(desired: DesiredCluster, start_digest: str) -> bool:
    """Return whether no node has served with the region's present values yet."""
    return desired.tried_settings not in (None, start_digest)


def find_kept_kinds(desired: DesiredCluster, workload: Workload, start_digest: str) -> KeptKinds:
    """Return what a repair must not touch, because the next pod has to start as the last one did."""
    if workload.awaits_restart(desired) or _awaits_trial(desired, workload, start_digest):
        # The template may name Secrets and ConfigMaps that its successor does not.
        return KeptKinds(WORKLOAD_KINDS, WORKLOAD_KINDS | {SECRET.name, CONFIG_MAP.name})
    return KeptKinds()


def _awaits_trial(desired: DesiredCluster, workload: Workload, start_digest: str) -> bool:
    """With a wrong value in every template, each wake and each evicted pod would be an outage.

    A template that is missing, or that would let a node start without its data, cannot wait.
    """
    if not are_untried(desired, start_digest) or workload.has_unrecorded_data(desired):
        return False
    return all(
        cell.stateful_set is not None and cell.template.settings_digest != start_digest for cell in workload.cells
    )
