"""Record that an unused cluster sleeps, and bill it again from its first use (docs/adr/0061)."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

from django.db.models import F
from django.db.models.functions import Greatest

from billing.pricing.periods import Period
from billing.services.usage.running_time import backdate_running_time
from flowplane_shared.sleep import SleepPhase
from provisioning import selectors as read
from provisioning.domain.spec import ObservedCluster
from provisioning.models import Cluster, SleptTime
from provisioning.services.outcomes import ReconcileResult


def fields_after(inputs: read.ReconcileInput, result: ReconcileResult) -> dict[str, Any]:
    """Stop billing the running time at a sleep. A wake alone does not start it again, because anybody can cause one."""
    if result.observed is None:
        return {}
    sleep = result.observed.sleep
    since = inputs.row.asleep_since
    if sleep.is_away:
        since = since or inputs.now
    elif sleep.is_used or not inputs.desired.sleeps_when_unused:
        since = None
    elif since and inputs.row.is_rolling_out:
        # A restore changes the data without a use, so earlier backups must not pass for backups of this sleep.
        since = inputs.now
    fields = {"is_asleep": sleep.is_away, "asleep_since": since}
    if sleep.phase is SleepPhase.ASLEEP and result.action is None:
        fields |= {"unchanged_since": since, "unchanged_until": inputs.now}
    return fields


def find_start_of_use(inputs: read.ReconcileInput, observed: ObservedCluster | None) -> datetime | None:
    """Return when a sleeper's use began, if this observation is the first to see it."""
    row = inputs.row
    if row.asleep_since is None or observed is None or not observed.sleep.is_used:
        return None
    if not 0 < observed.sleep.used_since < inputs.now.timestamp():
        return None
    # A node whose clock is behind must not bill time in which it was seen asleep.
    seen_asleep_at = max(row.asleep_since, row.unchanged_until or row.asleep_since)
    return max(datetime.fromtimestamp(observed.sleep.used_since, UTC), seen_asleep_at)


def bill_missed_use(row: Cluster, *, since: datetime) -> None:
    """Correct the triggers, which have just ended the sleep at the present time. Needs their transaction.

    Nothing falls asleep without Flowplane, so the cluster has been awake ever since.
    """
    added = backdate_running_time(resource_id=row.pk, since=since)
    if added is None:
        return
    since, until = added
    period = Period.at(since)
    while period.since < until:
        seconds = int((min(until, period.until) - max(since, period.since)).total_seconds())
        slept = SleptTime.objects.filter(cluster=row, month=period.month, size=row.size_id)
        slept.update(seconds=Greatest(F("seconds") - seconds, 0))
        period = period.next
