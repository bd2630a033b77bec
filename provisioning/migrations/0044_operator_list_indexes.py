"""Lets the operator site list the newest rows of all organizations, and the failed upgrades."""

from django.contrib.postgres.operations import AddIndexConcurrently
from django.db import migrations, models


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("provisioning", "0043_figures_for_operators")]

    operations = [
        AddIndexConcurrently("cluster", models.Index(fields=["created_at"], name="cluster_created")),
        AddIndexConcurrently("backup", models.Index(fields=["created_at"], name="backup_created")),
        AddIndexConcurrently("operation", models.Index(fields=["created_at"], name="operation_created")),
        AddIndexConcurrently(
            "operation",
            models.Index(fields=["kind", "created_at"], condition=models.Q(state="failed"), name="operation_failed"),
        ),
    ]
