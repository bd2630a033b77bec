"""Remembers what webhooks were told about a cluster's health."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("provisioning", "0053_cluster_tags"),
    ]

    operations = [
        migrations.AddField(
            model_name="cluster",
            name="is_announced_unhealthy",
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
    ]
