"""Remembers which notifications each member has read."""

import django.contrib.postgres.fields
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0009_budget_mails"),
    ]

    operations = [
        migrations.AddField(
            model_name="membership",
            name="read_notifications",
            field=django.contrib.postgres.fields.ArrayField(
                base_field=models.UUIDField(), db_default=[], default=list, editable=False, size=None
            ),
        ),
    ]
