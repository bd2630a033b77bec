"""Operator site pages for clusters, backups, orphans and the catalogue."""

from __future__ import annotations

from provisioning.admin import (
    announcements,
    backups,
    catalogue,
    clusters,
    concerns,
    operations,
    organizations,
    orphans,
    plans,
    price_books,
    revenue,
    waves,
)

concerns.add_filters()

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
    "waves",
]
