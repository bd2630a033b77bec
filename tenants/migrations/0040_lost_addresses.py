"""Lets an account remember the addresses that must not reset its password."""

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("tenants", "0039_peppers")]

    operations = [
        migrations.AddField(
            model_name="user",
            name="lost_addresses",
            field=ArrayField(models.CharField(max_length=254), db_default=[], default=list, editable=False),
        ),
    ]
