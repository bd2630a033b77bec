"""What an organization has saved because its unused clusters slept."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass
from datetime import datetime
from uuid import UUID

from django.db.models import Max

from billing.enums import Meter
from billing.models import UsageSpan
from billing.pricing.periods import Period
from billing.pricing.usage import Usage
from billing.selectors.forecast import price_further_usage
from provisioning.models import Cluster, SleptTime
from tenants.actor import Actor
from tenants.joint_reads import read_together
from tenants.roles import Permission


@dataclass(frozen=True, slots=True)
class SleepSaving:
    """The seconds asleep by the cluster's name, and how much more the month would have cost without them."""

    seconds: list[tuple[str, int]]
    amount: int


def find_sleep_saving(actor: Actor, period: Period, until: datetime) -> SleepSaving | None:
    """Return the saving of a month up to a time, or None if no cluster has slept. One query in that case."""
    actor.require(Permission.BILLING_READ)
    clusters = Cluster.objects.for_organization(actor.organization)
    ended, sleepers = read_together(
        SleptTime.objects.for_organization(actor.organization).filter(month=period.month).select_related("cluster"),
        clusters.filter(asleep_since__lt=until),
    )
    slept = []
    by_name: Counter[str] = Counter()
    for time in ended:
        row = time.cluster
        # Ended sleeps are stored as a sum, so only the cluster's life tells which prices they have met.
        usage = Usage(row.pk, Meter.RUNNING_TIME, time.size, time.seconds)
        slept.append((usage, row.created_at, row.asleep_since or row.deleted_at or until))
        by_name[row.name] += usage.quantity
    for row in sleepers:
        since = max(row.asleep_since, period.since)
        usage = Usage(row.pk, Meter.RUNNING_TIME, row.size_id, int((until - since).total_seconds()))
        slept.append((usage, since, until))
        by_name[row.name] += usage.quantity
    if not slept:
        return None
    return SleepSaving(by_name.most_common(), price_further_usage(actor.organization, period, slept, until=until))


def find_end_of_billing(row: Cluster) -> datetime | None:
    """Return since when a sleeper has paid for no running time. One query.

    Only the bill knows that, because a restore, an upgrade or a resize moves `asleep_since`.
    """
    spans = UsageSpan.objects.for_organization(row.organization_id).filter(resource=row.pk, meter=Meter.RUNNING_TIME)
    until: datetime | None = spans.aggregate(until=Max("until"))["until"]
    return until or row.asleep_since


def list_sleepers(actor: Actor) -> set[UUID]:
    """Return the clusters that pay for no running time now, because they are unused. One query."""
    clusters = Cluster.objects.for_organization(actor.organization).within(actor.limits)
    return set(clusters.exclude(asleep_since=None).values_list("pk", flat=True))
