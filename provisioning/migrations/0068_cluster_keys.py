"""Adds the record of the keys that each cluster needs."""

from django.db import migrations, models
from django.db.models.functions import Now


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0067_region_access")]

    operations = [
        migrations.CreateModel(
            name="ClusterKeys",
            fields=[
                (
                    "cluster",
                    models.OneToOneField(
                        to="provisioning.cluster",
                        primary_key=True,
                        serialize=False,
                        on_delete=models.DO_NOTHING,
                        related_name="needed_keys",
                        db_constraint=False,
                    ),
                ),
                ("uses", models.JSONField(default=list)),
                ("fingerprints", models.JSONField(default=list)),
                ("configured", models.JSONField(default=list)),
                ("changed_at", models.DateTimeField(db_default=Now())),
                ("attempted_at", models.DateTimeField(db_default=Now())),
                ("checked_at", models.DateTimeField(null=True)),
                ("due_at", models.DateTimeField(db_default=Now())),
                ("backup_count", models.PositiveIntegerField(default=0)),
                ("authority", models.CharField(max_length=8, default="")),
                ("configured_authority", models.CharField(max_length=8, default="")),
                ("needs_restart", models.BooleanField(default=False)),
            ],
        ),
        migrations.RunSQL(
            """
            GRANT SELECT, INSERT, UPDATE, DELETE ON provisioning_clusterkeys TO flowplane_system;
            REVOKE ALL ON provisioning_clusterkeys FROM flowplane_app;
            """,
            migrations.RunSQL.noop,
        ),
    ]
