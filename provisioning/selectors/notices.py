"""Read the operators' announcements."""

from __future__ import annotations

from django.db.models.functions import Now

from provisioning.models import Announcement


def announcements() -> list[str]:
    """Return the current announcements. One query."""
    current = Announcement.objects.exclude(ends_at__lte=Now()).order_by("ends_at", "text")
    return list(current.values_list("text", flat=True))
