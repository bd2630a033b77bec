"""A cluster has a disk of its own, which is billed, and ceilings up to which it grows by itself."""

from importlib import import_module

import django.contrib.postgres.fields
import django.db.models.deletion
from django.db import migrations, models

BEFORE = import_module("provisioning.migrations.0064_bill_final_sizes").AFTER
AFTER = BEFORE.replace(
    "disk_mib::bigint * brokers",
    "greatest(greatest(disk_mib, cluster.expanded_disk_mib)::bigint * brokers, cluster.uneven_disks_mib)",
)
TRIGGER = """
CREATE TRIGGER cluster_expanded AFTER UPDATE OF expanded_disk_mib, uneven_disks_mib ON provisioning_cluster FOR EACH ROW
WHEN ((OLD.expanded_disk_mib, OLD.uneven_disks_mib) <> (NEW.expanded_disk_mib, NEW.uneven_disks_mib))
EXECUTE FUNCTION provisioning_meter_changed()
"""


class Migration(migrations.Migration):
    dependencies = [
        ("provisioning", "0071_store_key_changes"),
    ]

    operations = [
        migrations.AddField(
            model_name="cluster",
            name="expanded_disk_mib",
            field=models.PositiveIntegerField(db_default=0, default=0, editable=False),
        ),
        migrations.AddField(
            model_name="cluster",
            name="uneven_disks_mib",
            field=models.PositiveIntegerField(db_default=0, default=0, editable=False),
        ),
        migrations.AddField(
            model_name="cluster",
            name="growth_obstacles",
            field=models.JSONField(db_default={}, default=dict, editable=False),
        ),
        migrations.AddField(
            model_name="cluster",
            name="max_disk_gib",
            field=models.PositiveIntegerField(db_default=0, default=0, editable=False),
        ),
        migrations.AddField(
            model_name="cluster",
            name="max_size",
            field=models.ForeignKey(
                db_constraint=False,
                db_index=False,
                editable=False,
                null=True,
                on_delete=django.db.models.deletion.PROTECT,
                related_name="+",
                to="provisioning.size",
            ),
        ),
        migrations.AddField(
            model_name="cluster",
            name="outgrown_sizes",
            field=django.contrib.postgres.fields.ArrayField(
                base_field=models.CharField(max_length=32), db_default=[], default=list, editable=False, size=None
            ),
        ),
        migrations.AddField(
            model_name="clusterreading",
            name="fill_percent",
            field=models.BigIntegerField(db_default=0, default=0),
        ),
        migrations.AlterField(
            model_name="move",
            name="step",
            field=models.CharField(
                choices=[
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
                    ("expand_disk", "Expand disk"),
                    ("restart_hung", "Restart hung"),
                    ("repair_drift", "Repair drift"),
                ],
                max_length=16,
            ),
        ),
        migrations.AlterField(
            model_name="operation",
            name="kind",
            field=models.CharField(
                choices=[
                    ("create", "Create"),
                    ("update", "Update"),
                    ("suspend", "Suspend"),
                    ("resume", "Resume"),
                    ("delete", "Delete"),
                    ("restore", "Undo deletion"),
                    ("revoke_access", "Revoke access"),
                    ("restart", "Restart"),
                    ("resize", "Resize"),
                    ("expand_disk", "Expand disk"),
                    ("upgrade", "Upgrade"),
                    ("downgrade", "Downgrade"),
                    ("back_up", "Back up"),
                    ("restore_backup", "Restore backup"),
                    ("set_archive", "Set point-in-time recovery"),
                    ("move", "Move"),
                    ("recover", "Recover"),
                    ("continue", "Continue without the lost data"),
                    ("start_new_engine", "Start new engine"),
                    ("stop_former", "Stop former engine"),
                    ("delete_former", "Delete old data"),
                ],
                max_length=16,
            ),
        ),
        migrations.AlterField(
            model_name="operationstep",
            name="kind",
            field=models.CharField(
                choices=[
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
                    ("expand_disk", "Expand disk"),
                    ("restart_hung", "Restart hung"),
                    ("repair_drift", "Repair drift"),
                ],
                max_length=16,
            ),
        ),
        migrations.RunSQL([AFTER, TRIGGER], ["DROP TRIGGER cluster_expanded ON provisioning_cluster", BEFORE]),
    ]
