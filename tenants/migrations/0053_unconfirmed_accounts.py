"""Lets an account be marked as unconfirmed in an organization."""

from __future__ import annotations

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("tenants", "0052_chosen_plan")]

    operations = [
        migrations.AddField(
            model_name="user",
            name="unconfirmed_organization_ids",
            field=ArrayField(base_field=models.UUIDField(), db_default=[], default=list, editable=False, size=None),
        ),
    ]
