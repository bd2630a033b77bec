"""Lets the clock process find the clusters whose folder in the backup store is due for a cleanup."""

from django.contrib.postgres.operations import AddIndexConcurrently
from django.db import migrations, models


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("provisioning", "0024_point_in_time_recovery")]

    operations = [
        AddIndexConcurrently(
            model_name="cluster",
            index=models.Index(
                condition=models.Q(("cleanup_due_at__isnull", False)), fields=["cleanup_due_at"], name="cluster_cleanup"
            ),
        ),
    ]
