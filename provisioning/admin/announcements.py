"""Operator site page for announcements to all users."""

from __future__ import annotations

from django.contrib import admin

from provisioning.models import Announcement
from tenants.admin.base import OperatorAdmin


@admin.register(Announcement)
class AnnouncementAdmin(OperatorAdmin):
    """Banners in the console."""

    list_display = ("text", "ends_at")
    may_add = may_change = may_delete = True
