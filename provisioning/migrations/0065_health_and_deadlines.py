"""A cluster stores its health, and an operation the deadline of its current step."""

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models

_STEPS = [
    ("take_backup", "Take backup"),
    ("prepare_release", "Prepare release"),
    ("restore_data", "Restore data"),
    ("stop_engine", "Stop engine"),
    ("start_engine", "Start engine"),
    ("roll_brokers", "Rolling restart"),
    ("await_healthy", "Wait until healthy"),
    ("rescale", "Rescale"),
    ("retire_brokers", "Retire nodes"),
    ("rebalance", "Rebalance"),
    ("let_go", "Delete rollback data"),
    ("undo_window", "Undo window"),
    ("remove", "Remove"),
    ("close", "Finish deletion"),
    ("stop_former", "Stop former engine"),
    ("delete_former", "Delete old data"),
    ("check_target", "Check target"),
    ("fence", "Fence"),
    ("copy_backups", "Copy backups"),
    ("start_target", "Start target"),
    ("seal", "Seal"),
    ("final_backup", "Final backup"),
    ("catch_up", "Catch up"),
    ("switch_region", "Switch region"),
    ("unseal", "Unseal"),
    ("continue", "Continue without the lost data"),
    ("revoke_tokens", "Revoke tokens"),
    ("restart_hung", "Restart hung"),
    ("repair_drift", "Repair drift"),
]


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0064_bill_final_sizes")]
    operations = [
        migrations.AddField(
            model_name="cluster",
            name="stored_health",
            field=models.JSONField(db_column="health", editable=False, null=True),
        ),
        migrations.AddField(
            model_name="operation",
            name="deadline_at",
            field=models.DateTimeField(blank=True, editable=False, null=True, verbose_name="deadline"),
        ),
        migrations.AddField(
            model_name="operation",
            name="timed_steps",
            field=ArrayField(models.CharField(max_length=16), db_default=[], default=list, editable=False),
        ),
        migrations.AlterField(model_name="move", name="step", field=models.CharField(choices=_STEPS, max_length=16)),
        migrations.AlterField(
            model_name="operationstep", name="kind", field=models.CharField(choices=_STEPS, max_length=16)
        ),
    ]
