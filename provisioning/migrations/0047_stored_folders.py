"""Adds the clusters' folders in each store."""

from django.db import migrations, models
from django.db.models.functions import Now

LOOSE = {"on_delete": models.DO_NOTHING, "db_constraint": False, "db_index": False}


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0046_service_notices")]

    operations = [
        migrations.CreateModel(
            name="StoredFolder",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("cluster", models.ForeignKey("provisioning.cluster", related_name="folders", **LOOSE)),
                ("location", models.TextField()),
                ("role", models.CharField(max_length=12)),
                ("region_slug", models.CharField(max_length=32)),
                ("since", models.DateTimeField(db_default=Now())),
                *((name, models.TextField(default="")) for name in ("source", "last_point", "poll_error", "error")),
                *(
                    (name, models.DateTimeField(null=True))
                    for name in ("complete_at", "current_at", "poll_at", "due_at", "claimed_until")
                ),
            ],
            options={
                "constraints": [models.UniqueConstraint(fields=["cluster", "location"], name="folder_once")],
                "indexes": [
                    models.Index(fields=["poll_at"], condition=models.Q(poll_at__isnull=False), name="folder_poll"),
                    models.Index(fields=["due_at"], condition=models.Q(due_at__isnull=False), name="folder_due"),
                ],
            },
        ),
        migrations.RunSQL(
            """
            GRANT SELECT, INSERT, UPDATE, DELETE ON provisioning_storedfolder TO flowplane_system;
            REVOKE ALL ON provisioning_storedfolder FROM flowplane_app;
            """,
            migrations.RunSQL.noop,
        ),
    ]
