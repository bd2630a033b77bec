"""What clusters would cost, and whether the plan has room for them, before anything changes."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from uuid import UUID

from django.db.models import Count, QuerySet

from billing.entitlements import Capacity
from billing.enums import Meter
from billing.pricing.descriptions import PriceRule
from billing.pricing.estimates import CurrentPrices, Footprint
from billing.selectors.prices import load_current_prices, may_see_prices
from billing.selectors.resource_costs import RunningCost, list_running_costs
from provisioning.domain.sleep import explain_inability
from provisioning.domain.spec import Lifecycle
from provisioning.models import Cluster, Size, SuspensionState
from provisioning.models.clusters import DISK_MIB
from provisioning.selectors.quota import ClusterQuota, cluster_quota, select_claimed_disks
from provisioning.selectors.suspensions import TEMPORARY_REASONS
from tenants.actor import Actor


@dataclass(frozen=True, slots=True)
class CostChange:
    """What a cluster adds to its organization's month, before and after a change, at its ceilings, and asleep."""

    prices: CurrentPrices
    before: int
    after: int
    runs_afterwards: bool
    highest: int | None = None
    asleep: int | None = None
    has_other_clusters: bool = False

    @property
    def on_top(self) -> list[PriceRule]:
        """The prices of what is billed by use afterwards. Backups outlast a suspension and a deletion."""
        meters = {Meter.BACKUP_STORAGE, Meter.INSTANCES} if self.runs_afterwards else {Meter.BACKUP_STORAGE}
        return [rule for rule in self.prices.rules if rule.meter in meters]


@dataclass(frozen=True, slots=True)
class SizeOffer:
    """A size's price for a month, if there is one to show, and the limit that has no room for the size."""

    monthly_price: int | None
    exceeds: Capacity | None


@dataclass(frozen=True, slots=True)
class SizeOffers:
    """One organization's offers by size. Without prices, there is no currency."""

    currency: str | None
    by_size: dict[str, SizeOffer]
    quota: ClusterQuota


def footprint_of(size: Size, expanded_disk_mib: int, *, is_running: bool = True) -> Footprint:
    """Return what a cluster with this size and disk is charged for."""
    return Footprint(size.slug, size.sum_disks_mib(expanded_disk_mib), is_running)


def highest_footprint_of(row: Cluster) -> Footprint:
    """Return what a running cluster is charged for once it has reached its ceilings."""
    return footprint_of(row.largest_size, row.largest_disk_mib)


def estimate_sizes(row: Cluster, sizes: Iterable[Size]) -> dict[Size, int]:
    """Return a cluster's month with each size and its largest disk. Without prices, all cost nothing."""
    if (prices := load_current_prices(row.organization_id)) is None:
        return dict.fromkeys(sizes, 0)
    others = _load_others(row.organization_id, row.pk)
    return {size: prices.estimate_month(footprint_of(size, row.largest_disk_mib), others) for size in sizes}


def size_offers(actor: Actor, sizes: Iterable[Size], resized: Cluster | None = None) -> SizeOffers:
    """Return the offers for a new running cluster, or for one that is to change its size."""
    quota = cluster_quota(actor)
    prices = load_current_prices(actor.organization) if may_see_prices(actor) else None
    others = _load_others(actor.organization, resized.pk if resized else None) if prices else []
    replaced = resized if resized and resized.release.is_managed else None
    expanded_mib = resized.expanded_disk_mib if resized else 0

    def offer(size: Size) -> SizeOffer:
        price = prices.estimate_month(footprint_of(size, expanded_mib), others) if prices else None
        needs = quota.needs_of(size, replaced, expanded_mib)
        return SizeOffer(price, next((capacity for capacity, more in needs if not capacity.fits(more)), None))

    return SizeOffers(prices.currency if prices else None, {size.slug: offer(size) for size in sizes}, quota)


def cluster_costs(actor: Actor) -> dict[UUID, RunningCost]:
    """Return what each cluster costs, if there are prices. The number of queries does not depend on theirs."""
    rows = Cluster.objects.for_organization(actor.organization).counted().order_by("pk")
    footprints = [
        Footprint(size, max(nodes * disk_mib, uneven_mib), lifecycle == Lifecycle.RUNNING, resource_id=key)
        for key, size, nodes, disk_mib, uneven_mib, lifecycle in rows.values_list(
            "pk", "size", "size__nodes", DISK_MIB, "uneven_disks_mib", "lifecycle"
        )
    ]
    # All clusters share the allowances, so those outside the actor's limits count too.
    costs = list_running_costs(actor, footprints)
    shown = rows.within(actor.limits).values_list("pk", flat=True) if actor.limits else costs
    return {key: costs[key] for key in shown if key in costs}


def load_footprint(cluster_id: UUID) -> Footprint | None:
    """Return what a cluster is charged for as it is stored now, or None if it does not count. One query."""
    return next(iter(_load_footprints(Cluster.objects.counted().filter(pk=cluster_id))), None)


def estimate_change(
    row: Cluster, before: Footprint | None, after: Footprint | None, *, sets_range: bool = False, sleeps: bool = False
) -> CostChange | None:
    """Return the cost of a cluster's change. None if it changes nothing that is charged, or there are no prices.

    Args:
        sets_range: the change lets the cost rise or fall later, by a ceiling or by sleep.
        sleeps: afterwards, the cluster sleeps when it is unused.
    """
    if (before == after and not sets_range) or (prices := load_current_prices(row.organization_id)) is None:
        return None
    others = _load_others(row.organization_id, row.pk)
    amounts = prices.estimate_month(before, others), prices.estimate_month(after, others)
    highest = None
    if after is not None and (row.max_disk_gib or row.max_size_id):
        at_ceilings = highest_footprint_of(row)
        # The change may be an expansion beyond the ceiling, which the row does not show yet.
        highest = prices.estimate_month(
            replace(at_ceilings, disk_mib=max(at_ceilings.disk_mib, after.disk_mib)), others
        )
    asleep = None
    if sleeps and after is not None and after.is_running:
        asleep = prices.estimate_month(replace(after, is_running=False), others)
    return CostChange(
        prices,
        *amounts,
        runs_afterwards=bool(after and after.is_running),
        highest=highest,
        asleep=asleep,
        has_other_clusters=bool(others),
    )


def estimate_ceilings(row: Cluster) -> CostChange | None:
    """Return the cost of a cluster as it is, and at the ceilings that it has. None without ceilings or prices."""
    footprint = load_footprint(row.pk)
    has_ceiling = bool(row.max_disk_gib or row.max_size_id)
    return estimate_change(row, footprint, footprint, sets_range=has_ceiling, sleeps=row.saves_by_sleep)


def estimate_sleep(row: Cluster) -> CostChange | None:
    """Return a cluster's month awake and asleep, whatever its setting. None without prices, or if it cannot sleep."""
    footprint = load_footprint(row.pk)
    if footprint is None or row.region.lacks_waker or explain_inability(row.release_id, row.size.nodes):
        return None
    awake = replace(footprint, is_running=True)
    return estimate_change(row, awake, awake, sets_range=True, sleeps=True)


def load_standing_footprints(organization_id: UUID) -> dict[UUID, Footprint]:
    """Return each cluster's footprint. One that will resume without anybody's request counts as running."""
    states = SuspensionState.objects.for_organization(organization_id).filter(reason__in=TEMPORARY_REASONS)
    asleep = set(states.values_list("cluster", flat=True))
    rows = Cluster.objects.for_organization(organization_id).counted()
    return {
        row.pk: Footprint(
            row.size_id,
            row.claimed_mib,
            is_running=row.lifecycle == Lifecycle.RUNNING or row.resumes_when_lifted or row.pk in asleep,
        )
        for row in rows.annotate(claimed_mib=select_claimed_disks())
    }


def estimate_organization(organization_id: UUID, prices: CurrentPrices | None) -> int:
    """Return what an average month of the organization's clusters costs at these prices, with fee and minimum."""
    if prices is None:
        return 0
    charges = prices.list_charges(list(load_standing_footprints(organization_id).values()))
    return max(prices.prices.commitment, sum(charge.amount for charge in charges))


def _load_others(organization_id: UUID, cluster_id: UUID | None) -> list[Footprint]:
    clusters = Cluster.objects.for_organization(organization_id).counted()
    return _load_footprints(clusters.exclude(pk=cluster_id) if cluster_id else clusters)


def _load_footprints(clusters: QuerySet[Cluster]) -> list[Footprint]:
    rows = clusters.annotate(claimed_mib=select_claimed_disks())
    groups = rows.values_list("size", "claimed_mib", "lifecycle").annotate(Count("pk"))
    return [
        Footprint(size, disks_mib, lifecycle == Lifecycle.RUNNING, count)
        for size, disks_mib, lifecycle, count in groups.order_by()
    ]
