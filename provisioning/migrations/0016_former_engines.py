"""A cluster notes what was observed of its former engine, and what its owner has requested for it."""

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models

STATES = [(state, state) for state in ("", "stopping", "stopped", "deleting", "deleted")]
GATEWAYS = [(gateway, gateway) for gateway in ("embedded", "standalone")]
OPERATIONS = (
    "create", "update", "suspend", "resume", "delete", "restore", "revoke_access", "resize", "upgrade", "back_up",
    "restore_backup", "start_new_engine", "stop_former", "delete_former",
)  # fmt: skip
STEPS = (
    "take_backup", "prepare_release", "restore_data", "stop_engine", "start_engine", "roll_brokers", "await_healthy",
    "rescale", "retire_brokers", "rebalance", "let_go", "undo_window", "remove", "close", "stop_former",
    "delete_former",
)  # fmt: skip


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0015_releases_of_our_own_engine")]

    operations = [
        migrations.AddField(
            "cluster", "former_engine_release", models.CharField(blank=True, db_default="", default="", max_length=20)
        ),
        migrations.AddField(
            "cluster",
            "former_engine_state",
            models.CharField(blank=True, choices=STATES, db_default="", default="", max_length=12),
        ),
        migrations.AddField("cluster", "former_engine_runs", models.BooleanField(blank=True, null=True)),
        migrations.AddField(
            "cluster", "former_engine_places", ArrayField(models.TextField(), blank=True, db_default=[], default=list)
        ),
        migrations.AddField("cluster", "former_engine_seen_at", models.DateTimeField(blank=True, null=True)),
        migrations.AlterField(
            "operation", "kind", models.CharField(choices=[(kind, kind) for kind in OPERATIONS], max_length=16)
        ),
        migrations.AlterField(
            "operationstep", "kind", models.CharField(choices=[(kind, kind) for kind in STEPS], max_length=16)
        ),
        migrations.AlterField(
            "plantype", "heap_mib", models.PositiveIntegerField(db_default=0, default=0, editable=False)
        ),
        migrations.AlterField(
            "plantype",
            "gateway",
            models.CharField(
                choices=GATEWAYS, db_default="embedded", default="embedded", editable=False, max_length=12
            ),
        ),
        migrations.AlterField(
            "release", "serves_rest", models.BooleanField(db_default=False, default=False, editable=False)
        ),
    ]
