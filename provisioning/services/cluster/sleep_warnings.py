"""What a change means for the sleep of an unused cluster, and so for its bill. Previews show it."""

from __future__ import annotations

from copy import copy

from billing.pricing.money import format_money
from provisioning.models import Cluster, Operation, Region
from provisioning.selectors.costs import CostChange
from provisioning.selectors.sleep import wakes_slowly

_ENDS = "This change ends the cluster’s sleep, so it is also billed while it is unused."
_ENDS_WITH_SENDERS = (
    "If the cluster has webhooks or sender keys, this change ends its sleep, so it is also billed while it is unused."
)


def will_sleep(operation: Operation) -> bool:
    """Return whether a cluster sleeps when it is unused, after a previewed change."""
    return operation.cluster.sleeps_when_unused and _in_target_region(operation).saves_by_sleep


def describe_end_of_sleep(operation: Operation) -> str:
    """Say that a previewed change ends a cluster's sleep, or return "". The change must be rolled back already."""
    row = operation.cluster
    if not row.sleeps_when_unused and "sleeps_when_unused" not in operation.changes:
        return ""
    stored = Cluster.objects.select_related("size", "region").filter(pk=row.pk).first()
    if stored is None or not stored.saves_by_sleep:
        return ""
    changed = _in_target_region(operation)
    if not changed.saves_by_sleep:
        return _ENDS
    # Only the engine knows whether it has any.
    return _ENDS_WITH_SENDERS if _stays_awake_for_senders(changed) and not _stays_awake_for_senders(stored) else ""


def warn_of_sleep(
    operation: Operation, *, asks_for_sleep: bool, ending: str = "", cost: CostChange | None = None
) -> list[str]:
    """Say what the `ending` of sleep costs, and why a cluster stays awake although it is set to sleep."""
    warnings = []
    if ending and cost:
        asleep, awake = (format_money(amount, cost.prices.currency) for amount in (cost.before, cost.after))
        warnings.append(f"{ending} A month then costs {awake} without tax, and a month asleep costs {asleep} now.")
    elif ending:
        warnings.append(ending)
    is_affected = ending or asks_for_sleep or not operation.changes.keys().isdisjoint({"sleeps_when_unused", "region"})
    if is_affected and operation.cluster.sleeps_when_unused and (reason := _in_target_region(operation).sleep_warning):
        warnings.append(reason)
    return warnings


def _in_target_region(operation: Operation) -> Cluster:
    """Return the cluster as it will be. A move changes its region only at a later step."""
    row = copy(operation.cluster)
    if "region" in operation.changes:
        row.region = Region.objects.get(pk=operation.changes["region"][1])
    return row


def _stays_awake_for_senders(row: Cluster) -> bool:
    return not row.sleeps_with_webhooks and wakes_slowly(row)
