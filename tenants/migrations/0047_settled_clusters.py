"""Lets the settlement of a departure continue where an earlier request ran out of time, and a restore reopen it."""

from __future__ import annotations

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("tenants", "0046_rights_index")]

    operations = [
        migrations.AddField(
            model_name="departure",
            name="settled_in",
            field=ArrayField(base_field=models.CharField(max_length=48), db_default=[], default=list, size=None),
        ),
        migrations.AddField(model_name="departure", name="settling_since", field=models.DateTimeField(null=True)),
        migrations.AddField(model_name="departure", name="settled_at", field=models.DateTimeField(null=True)),
        migrations.AddField(model_name="departure", name="reopened_at", field=models.DateTimeField(null=True)),
    ]
