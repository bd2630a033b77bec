"""The status as HTML, JSON and Atom. The page's links are relative, so that its static copy is the same."""

from __future__ import annotations

import json

from django.conf import settings
from django.core.serializers.json import DjangoJSONEncoder
from django.template.loader import render_to_string
from django.utils import timezone
from django.utils.feedgenerator import Atom1Feed

from provisioning.domain.notices import STATUS_PATH
from provisioning.monitoring.status.measuring import ServiceHealth
from provisioning.monitoring.status.report import StoredStatus, build_report

CONTENT_TYPES = {
    STATUS_PATH: "text/html; charset=utf-8",
    f"{STATUS_PATH}.json": "application/json",
    f"{STATUS_PATH}.atom": Atom1Feed.content_type,
}
_HEADLINES = {
    ServiceHealth.OUTAGE: "There is an outage",
    ServiceHealth.DEGRADED: "Some services are degraded",
    ServiceHealth.UNKNOWN: "The status of some services is unknown",
    ServiceHealth.MAINTENANCE: "Maintenance is in progress",
    ServiceHealth.OPERATIONAL: "All services are operational",
}


def render_documents(stored: StoredStatus) -> dict[str, bytes]:
    """Return the content for each path of `CONTENT_TYPES`, without reading the database."""
    report = build_report(stored, timezone.now())
    context = report | {
        "headline": _HEADLINES[report["state"]],
        "current": [notice for notice in stored.notices if notice.state != "ended"],
        "past": [notice for notice in stored.notices if notice.state == "ended"],
        "public_url": settings.PUBLIC_URL,
    }
    texts = (
        render_to_string("status/page.html", context),
        json.dumps(report, cls=DjangoJSONEncoder),
        _write_feed(stored),
    )
    return {path: text.encode() for path, text in zip(CONTENT_TYPES, texts, strict=True)}


def _write_feed(stored: StoredStatus) -> str:
    url = f"{settings.PUBLIC_URL}{STATUS_PATH}"
    feed = Atom1Feed("Flowplane’s service notices", url, "", author_name="Flowplane", feed_url=f"{url}.atom")
    for notice in stored.notices:
        feed.add_item(
            f"{notice.title} ({notice.state})",
            f"{settings.PUBLIC_URL}{notice.path}",
            render_to_string("status/notice.html", {"notice": notice}),
            unique_id=notice.row.pk.urn,
            pubdate=notice.row.published_at,
            updateddate=notice.row.changed_at,
            categories=[notice.row.kind, *notice.row.regions],
        )
    return feed.writeString("utf-8")
