"""Lets a query lead from a credential to its cluster. The database does not change."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0051_clusters_keep_connector_jobs")]

    operations = [
        migrations.AlterField(
            "cluster", "audience", models.OneToOneField("tenants.audience", models.PROTECT, related_name="cluster")
        )
    ]
