"""Lets clusters move between regions. Counts and usage follow them, and a lost cluster is not billed."""

from importlib import import_module

import django.contrib.postgres.fields
import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

from billing.migrations._access import protect

BEFORE = import_module("provisioning.migrations.0038_meter_all_managed_releases").AFTER
AFTER = BEFORE.replace("cluster.deleted_at IS NULL", "cluster.deleted_at IS NULL AND NOT cluster.is_lost")

FOLLOWING = """
CREATE FUNCTION provisioning_count_moved() RETURNS trigger LANGUAGE plpgsql
SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp AS $$
BEGIN
    -- In one order, because another cluster may be moving the other way.
    PERFORM FROM provisioning_region WHERE slug IN (OLD.region_id, NEW.region_id) ORDER BY slug FOR NO KEY UPDATE;
    UPDATE provisioning_region SET placed = greatest(placed - 1, 0) WHERE slug = OLD.region_id;
    UPDATE provisioning_region SET placed = placed + 1 WHERE slug = NEW.region_id;
    UPDATE billing_resource SET region = NEW.region_id WHERE id = NEW.id;
    RETURN NULL;
END $$;

CREATE TRIGGER cluster_moved AFTER UPDATE OF region_id ON provisioning_cluster FOR EACH ROW
WHEN (OLD.region_id <> NEW.region_id AND OLD.deleted_at IS NULL) EXECUTE FUNCTION provisioning_count_moved();

CREATE TRIGGER cluster_lost AFTER UPDATE OF is_lost ON provisioning_cluster FOR EACH ROW
WHEN (OLD.is_lost <> NEW.is_lost) EXECUTE FUNCTION provisioning_meter_changed();

CREATE FUNCTION provisioning_placement(cluster uuid) RETURNS integer LANGUAGE sql STABLE
SECURITY DEFINER SET search_path = pg_catalog, public, pg_temp
AS $$ SELECT placement FROM provisioning_cluster WHERE id = cluster $$;
"""
UNFOLLOWING = """
DROP FUNCTION provisioning_placement(uuid);
DROP TRIGGER cluster_lost ON provisioning_cluster;
DROP FUNCTION provisioning_count_moved() CASCADE;
"""


class Migration(migrations.Migration):
    dependencies = [
        ("provisioning", "0048_fleet_upgrades"),
        ("tenants", "0016_pending_maintenance"),
    ]

    operations = [
        migrations.AddField(
            model_name="cluster",
            name="home_domain",
            field=models.CharField(db_default="", default="", editable=False, max_length=100),
        ),
        migrations.AddField(
            model_name="cluster",
            name="is_lost",
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
        migrations.AddField(
            model_name="cluster",
            name="is_recovering",
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
        migrations.AddField(
            model_name="cluster",
            name="placement",
            field=models.PositiveIntegerField(db_default=0, default=0, editable=False),
        ),
        migrations.AddField(
            model_name="cluster",
            name="recovers_automatically",
            field=models.BooleanField(db_default=True, default=True),
        ),
        migrations.AddField(
            model_name="cluster",
            name="token_versions",
            field=django.contrib.postgres.fields.ArrayField(
                base_field=models.PositiveIntegerField(), db_default=[], default=list, editable=False, size=None
            ),
        ),
        migrations.AddField(
            model_name="region",
            name="drain_deadline",
            field=models.DateTimeField(blank=True, editable=False, null=True),
        ),
        migrations.AddField(
            model_name="region",
            name="drain_reason",
            field=models.CharField(db_default="", default="", editable=False, max_length=500),
        ),
        migrations.AddField(
            model_name="region",
            name="lost_since",
            field=models.DateTimeField(blank=True, editable=False, null=True),
        ),
        migrations.AlterField(
            model_name="backup",
            name="reason",
            field=models.CharField(
                choices=[
                    ("asked_for", "Manual"),
                    ("scheduled", "Scheduled"),
                    ("before_upgrade", "Before upgrade"),
                    ("before_downgrade", "Before downgrade"),
                    ("point_in_time", "Point in time"),
                    ("for_move", "For move"),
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
                    ("upgrade", "Upgrade"),
                    ("downgrade", "Downgrade"),
                    ("back_up", "Back up"),
                    ("restore_backup", "Restore backup"),
                    ("set_archive", "Set point-in-time recovery"),
                    ("move", "Move"),
                    ("recover", "Recover"),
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
                    ("repair_drift", "Repair drift"),
                ],
                max_length=16,
            ),
        ),
        migrations.CreateModel(
            name="Move",
            fields=[
                (
                    "operation",
                    models.OneToOneField(
                        on_delete=django.db.models.deletion.CASCADE,
                        primary_key=True,
                        related_name="move",
                        serialize=False,
                        to="provisioning.operation",
                    ),
                ),
                ("number", models.PositiveIntegerField()),
                ("is_recovery", models.BooleanField()),
                (
                    "step",
                    models.CharField(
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
                            ("repair_drift", "Repair drift"),
                        ],
                        max_length=16,
                    ),
                ),
                ("step_since", models.DateTimeField(db_default=django.db.models.functions.datetime.Now())),
                ("reads_second_site", models.BooleanField(default=False)),
                ("switched_at", models.DateTimeField(blank=True, null=True)),
                ("published_name", models.CharField(blank=True, default="", max_length=200, null=True)),
                ("has_old_engine", models.BooleanField(default=False)),
                ("needs_owner", models.BooleanField(default=False)),
                ("needs_copy", models.BooleanField(default=False)),
                ("kept_until", models.DateTimeField(blank=True, null=True)),
                ("due_at", models.DateTimeField(db_default=django.db.models.functions.datetime.Now())),
                ("error_message", models.TextField(blank=True)),
                (
                    "backup",
                    models.ForeignKey(
                        blank=True,
                        null=True,
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="+",
                        to="provisioning.backup",
                    ),
                ),
                (
                    "cluster",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE, related_name="moves", to="provisioning.cluster"
                    ),
                ),
                (
                    "old_region",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="provisioning.region",
                    ),
                ),
                (
                    "organization",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                    ),
                ),
                (
                    "target",
                    models.ForeignKey(
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="provisioning.region",
                    ),
                ),
            ],
            options={
                "abstract": False,
            },
        ),
        protect("provisioning_move", web="SELECT, INSERT, UPDATE"),
        migrations.RunSQL([AFTER, FOLLOWING], [UNFOLLOWING, BEFORE]),
    ]
