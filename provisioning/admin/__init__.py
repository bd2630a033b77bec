"""Operator site pages for clusters, backups, orphans and the catalogue."""

from __future__ import annotations

from provisioning.admin import (
    announcements,
    backups,
    catalogue,
    clusters,
    operations,
    operator_alerts,
    organizations,
    orphans,
    plans,
    price_books,
    revenue,
    service,
    waves,
)

operator_alerts.add_filters()

__all__ = [
    "announcements",
    "backups",
    "catalogue",
    "clusters",
    "operations",
    "organizations",
    "orphans",
    "plans",
    "price_books",
    "revenue",
    "service",
    "waves",
]
