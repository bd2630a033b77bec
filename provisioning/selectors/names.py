"""The names that people know sizes and regions by. Prices and recorded changes have only their slugs."""

from __future__ import annotations

from django.db.models import Value

from provisioning.models import Region, Size


def load_display_names() -> dict[str, dict[str, str]]:
    """Return the names by slug, under their keys in recorded changes. One query."""
    sizes = Size.objects.order_by().values_list(Value("plan_type"), "slug", "name")
    regions = Region.objects.order_by().values_list(Value("region"), "slug", "name")
    names: dict[str, dict[str, str]] = {"plan_type": {}, "region": {}}
    for key, slug, name in sizes.union(regions):
        names[key][slug] = name
    return names
