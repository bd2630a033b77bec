"""Applies the changed definitions in provisioning/models/database/."""

from __future__ import annotations

from django.db import migrations

from tenants.migrations._scripts import run_scripts


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0051_readable_definitions"),
        ("billing", "0022_late_running_time"),
        ("provisioning", "0077_suspension_schedules"),
    ]

    operations = [run_scripts(__file__)]
