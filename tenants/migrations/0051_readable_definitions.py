"""Applies the changed definitions in tenants/models/database/."""

from __future__ import annotations

from django.db import migrations

from tenants.migrations._scripts import run_scripts


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0050_open_mail_kinds"),
    ]

    operations = [run_scripts(__file__)]
