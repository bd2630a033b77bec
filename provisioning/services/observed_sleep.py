"""Record that an unused cluster sleeps, and bill it again from its first use.

Design: docs/design/sleep.md#dozing-and-sleeping
"""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

from django.db.models import F
from django.db.models.functions import Greatest

from billing.services.usage.running_time import add_running_time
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
    elif sleep.phase is not None and not result.observed.lets_sleep(inputs.desired):
        # It only dozes from now on.
        since = None
    elif since is None and sleep.is_unneeded:
        # It was asked to sleep, and stays awake only for its own duties.
        since = inputs.now
    elif since and inputs.row.is_rolling_out:
        # A restore changes the data without a use, so earlier backups must not pass for backups of this sleep.
        since = inputs.now
    fields: dict[str, Any] = {"is_asleep": sleep.is_away, "asleep_since": since}
    if sleep.phase is SleepPhase.ASLEEP and result.action is None:
        fields |= {"unchanged_since": since, "unchanged_until": inputs.now, "unchecked_sleeps": []}
    return fields


def find_start_of_use(inputs: read.ReconcileInput, observed: ObservedCluster | None) -> datetime | None:
    """Return when a sleeper's use began, if this observation is the first to see it."""
    row = inputs.row
    if not (row.asleep_since or row.unchecked_sleeps) or observed is None or not observed.sleep.is_used:
        return None
    if not 0 < observed.sleep.used_since < inputs.now.timestamp():
        return None
    used_since = datetime.fromtimestamp(observed.sleep.used_since, UTC)
    # A node whose clock is behind must not bill time in which it was seen asleep.
    return max(used_since, row.unchanged_until or used_since).replace(microsecond=0)


def bill_missed_use(row: Cluster, *, since: datetime) -> None:
    """Bill what has passed for sleep since that time. Needs the transaction that has written the observation.

    Nothing falls asleep without Flowplane, so the cluster has been awake ever since.
    """
    cluster = Cluster.objects.filter(pk=row.pk)
    for sleep in cluster.values_list("unchecked_sleeps", flat=True).get():
        since = max(since, datetime.fromtimestamp(sleep["since"], UTC))
        until = datetime.fromtimestamp(sleep["until"], UTC)
        added = add_running_time(resource_id=row.pk, size=sleep["size"], since=since, until=until)
        for period, seconds in added.items():
            slept = SleptTime.objects.filter(cluster=row, month=period.month, size=sleep["size"])
            slept.update(seconds=Greatest(F("seconds") - seconds, 0))
        since = max(since, until)
    cluster.update(unchecked_sleeps=[])
