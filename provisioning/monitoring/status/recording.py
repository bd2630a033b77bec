"""Counts each minute's health, and drafts notices. The whole history is one row, which keeps 90 days."""

from __future__ import annotations

from dataclasses import asdict
from datetime import datetime, timedelta

from django.db import transaction
from django.db.models.functions import Now, TruncMinute

from provisioning.domain.notices import HISTORY, NoticeKind
from provisioning.models import Announcement, KeptFigures, Region
from provisioning.monitoring.status.measuring import measure_regions, measure_web
from provisioning.monitoring.status.report import KEPT_NAME
from tenants import audit
from tenants.actor import SYSTEM
from tenants.db_time import database_now

DRAFT_AFTER = timedelta(minutes=1)
DRAFT_TEXT = (
    "We cannot reach this region, and are investigating. Its clusters may be unavailable, and changes to them wait."
)


def is_due() -> bool:
    """Return whether this minute has no measurement yet."""
    rows = KeptFigures.objects.filter(name=KEPT_NAME, computed_at__gte=TruncMinute(Now()), computed_at__lte=Now())
    return not rows.exists()


def record_status() -> None:
    """Measure, and store the result. A minute counts once, however many clock processes run."""
    components = [*measure_web(), *measure_regions(database_now())]
    with transaction.atomic():
        empty = {"computed_at": Now(), "figures": {"minute": "", "days": {}, "drafted": {}}}
        row, _ = KeptFigures.objects.select_for_update().get_or_create(name=KEPT_NAME, defaults=empty)
        now = row.computed_at = database_now()
        minute, expired = now.isoformat(timespec="minutes"), str(now.date() - HISTORY)
        # By day, component and state, the number of minutes.
        days = {day: counts for day, counts in row.figures["days"].items() if day > expired}
        for component in components if minute != row.figures["minute"] else ():
            minutes = days.setdefault(str(now.date()), {}).setdefault(component.id, {})
            minutes[component.state] = minutes.get(component.state, 0) + 1
        drafted = _draft_notices(row.figures["drafted"], now)
        row.figures = {
            "minute": minute,
            "components": [asdict(it) for it in components],
            "days": days,
            "drafted": drafted,
        }
        row.save()
    Announcement.objects.filter(published_at__lt=now - HISTORY, ends_at__lt=now - HISTORY).delete()


def _draft_notices(drafted: dict[str, str], now: datetime) -> dict[str, str]:
    """Draft a notice for each unreachable region. Return when each outage began, so that a deleted draft stays so."""
    regions = Region.objects.filter(
        unreachable_since__lt=now - DRAFT_AFTER, maintenance_since=None, lost_since=None, cluster_count__gt=0
    )
    outages = dict(regions.values_list("pk", "unreachable_since"))
    troubles = Announcement.objects.filter(kind__in=(NoticeKind.DISRUPTION, NoticeKind.OUTAGE)).exclude(
        ends_at__lte=now
    )
    published = troubles.exclude(published_at=None).values_list("regions", flat=True)
    untold = set(outages).difference(*published) if outages else ()
    # The lock waits for an operator who is just publishing one.
    obsolete = Announcement.objects.filter(is_automatic=True).exclude(regions__overlap=list(untold))
    for row in obsolete.select_for_update():
        audit.record(SYSTEM, action="operator.announcement.removed", target=row, changes={"name": (row.text, None)})
        row.delete()
    for slug, since in outages.items():
        if drafted.get(slug) != str(since) and not troubles.filter(regions__contains=[slug]).exists():
            row = Announcement.objects.create(
                kind=NoticeKind.DISRUPTION,
                text=DRAFT_TEXT,
                regions=[slug],
                starts_at=since,
                is_draft=True,
                is_automatic=True,
            )
            audit.record(SYSTEM, action="operator.announcement.added", target=row, changes={"regions": (None, [slug])})
    return {slug: str(since) for slug, since in outages.items()}
