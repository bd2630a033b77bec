"""A resource has its cluster's tags."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("billing", "0011_free_organizations")]

    operations = [migrations.AddField("resource", "tags", models.JSONField(default=dict, db_default={}, blank=True))]
