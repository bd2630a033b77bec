"""Existing clusters leave the jobs of connectors to their own workers."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0050_copied_erasures")]

    operations = [
        migrations.AddField(
            "cluster", "keeps_connector_jobs", models.BooleanField(default=False, db_default=True, editable=False)
        )
    ]
