"""Rename models and fields in Python only. Tables and columns keep their names for the previous release."""

import django.contrib.postgres.fields
import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0018_announcements_and_labels")]

    operations = [
        migrations.AlterModelTable("plantype", "provisioning_plantype"),
        migrations.RenameModel("PlanType", "Size"),
        migrations.AlterModelTable("leftover", "provisioning_leftover"),
        migrations.RenameModel("Leftover", "Orphan"),
        migrations.SeparateDatabaseAndState(
            state_operations=[
                migrations.RenameField("region", "placed", "cluster_count"),
                migrations.RenameField("region", "silent_since", "unreachable_since"),
                migrations.RenameField("region", "silence", "unreachable_reason"),
                migrations.RenameField("region", "beat", "sequence"),
                migrations.RenameField("size", "brokers", "nodes"),
                migrations.RenameField("cluster", "plan_type", "size"),
                migrations.RenameField("cluster", "former_release", "previous_release"),
                migrations.RenameField("cluster", "data_epoch", "timeline"),
                migrations.RenameField("cluster", "is_on_trial", "is_rolling_out"),
                migrations.RenameField("cluster", "trial_ends_at", "rollout_deadline"),
                migrations.RenameField("cluster", "former_engine_places", "former_engine_locations"),
                migrations.RenameField("cluster", "former_engine_seen_at", "former_engine_observed_at"),
                migrations.RenameField("cluster", "seen_at", "observed_at"),
                migrations.RenameField("cluster", "lease_epoch", "fencing_token"),
                migrations.RenameField("cluster", "deaths", "worker_crashes"),
                migrations.RenameField("cluster", "hold", "pause_reason"),
                migrations.RenameField("operation", "receipt", "deletion_report"),
                migrations.RenameField("backup", "brokers", "nodes"),
                migrations.RenameField("orphan", "card", "manifest"),
                migrations.RenameField("installation", "beat", "sequence"),
                migrations.RenameField("installation", "beat_at", "sequence_at"),
                migrations.RenameField("installation", "set_back_at", "stale_since"),
                migrations.AlterField(
                    model_name="backup",
                    name="loss_seconds",
                    field=models.FloatField(blank=True, null=True, verbose_name="data loss in seconds"),
                ),
                migrations.AlterField(
                    model_name="backup",
                    name="nodes",
                    field=models.PositiveSmallIntegerField(db_column="brokers"),
                ),
                migrations.AlterField(
                    model_name="backup",
                    name="reason",
                    field=models.CharField(
                        choices=[
                            ("asked_for", "Manual"),
                            ("scheduled", "Scheduled"),
                            ("before_upgrade", "Before upgrade"),
                        ],
                        max_length=16,
                    ),
                ),
                migrations.AlterField(
                    model_name="backup",
                    name="recovery_seconds",
                    field=models.FloatField(blank=True, null=True, verbose_name="recovery time in seconds"),
                ),
                migrations.AlterField(
                    model_name="backup",
                    name="state",
                    field=models.CharField(
                        choices=[
                            ("wanted", "In progress"),
                            ("completed", "Completed"),
                            ("failed", "Failed"),
                            ("removing", "Deleting"),
                            ("removed", "Deleted"),
                        ],
                        default="wanted",
                        max_length=12,
                    ),
                ),
                migrations.AlterField(
                    model_name="cluster",
                    name="backup_every_hours",
                    field=models.PositiveSmallIntegerField(
                        db_default=0, default=0, help_text="0: manual only.", verbose_name="hours between backups"
                    ),
                ),
                migrations.AlterField(
                    model_name="cluster",
                    name="claimed_at",
                    field=models.DateTimeField(blank=True, null=True, verbose_name="last claimed by a worker"),
                ),
                migrations.AlterField(
                    model_name="cluster",
                    name="drill_every_days",
                    field=models.PositiveSmallIntegerField(
                        db_default=0, default=0, help_text="0: manual only.", verbose_name="days between restore tests"
                    ),
                ),
                migrations.AlterField(
                    model_name="cluster",
                    name="endpoint_grpc",
                    field=models.CharField(blank=True, max_length=200, verbose_name="address (gRPC)"),
                ),
                migrations.AlterField(
                    model_name="cluster",
                    name="endpoint_rest",
                    field=models.CharField(blank=True, max_length=200, verbose_name="address (REST)"),
                ),
                migrations.AlterField(
                    model_name="cluster",
                    name="fencing_token",
                    field=models.PositiveBigIntegerField(db_column="lease_epoch", default=0),
                ),
                migrations.AlterField(
                    model_name="cluster",
                    name="former_engine_locations",
                    field=django.contrib.postgres.fields.ArrayField(
                        base_field=models.TextField(),
                        blank=True,
                        db_column="former_engine_places",
                        db_default=[],
                        default=list,
                        size=None,
                    ),
                ),
                migrations.AlterField(
                    model_name="cluster",
                    name="former_engine_observed_at",
                    field=models.DateTimeField(blank=True, db_column="former_engine_seen_at", null=True),
                ),
                migrations.AlterField(
                    model_name="cluster",
                    name="is_rolling_out",
                    field=models.BooleanField(
                        db_column="is_on_trial",
                        db_default=False,
                        default=False,
                        verbose_name="upgrade or restore in progress",
                    ),
                ),
                migrations.AlterField(
                    model_name="cluster",
                    name="observed_at",
                    field=models.DateTimeField(
                        blank=True, db_column="seen_at", null=True, verbose_name="last observed"
                    ),
                ),
                migrations.AlterField(
                    model_name="cluster",
                    name="pause_reason",
                    field=models.CharField(
                        blank=True,
                        choices=[("", "Not paused"), ("set_back", "Stale database"), ("unexplained", "Deletion limit")],
                        db_column="hold",
                        db_default="",
                        default="",
                        max_length=16,
                    ),
                ),
                migrations.AlterField(
                    model_name="cluster",
                    name="previous_release",
                    field=models.ForeignKey(
                        blank=True,
                        db_column="former_release_id",
                        db_index=False,
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="+",
                        to="provisioning.release",
                        verbose_name="upgrading from",
                    ),
                ),
                migrations.AlterField(
                    model_name="cluster",
                    name="rollout_deadline",
                    field=models.DateTimeField(
                        blank=True, db_column="trial_ends_at", null=True, verbose_name="rolls back at"
                    ),
                ),
                migrations.AlterField(
                    model_name="cluster",
                    name="size",
                    field=models.ForeignKey(
                        db_column="plan_type_id",
                        db_index=False,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="clusters",
                        to="provisioning.size",
                    ),
                ),
                migrations.AlterField(
                    model_name="cluster",
                    name="timeline",
                    field=models.PositiveIntegerField(db_column="data_epoch", db_default=0, default=0),
                ),
                migrations.AlterField(
                    model_name="cluster",
                    name="worker_crashes",
                    field=models.PositiveSmallIntegerField(
                        db_column="deaths", db_default=0, default=0, verbose_name="worker crashes in a row"
                    ),
                ),
                migrations.AlterField(
                    model_name="installation",
                    name="sequence",
                    field=models.PositiveBigIntegerField(db_column="beat", default=0),
                ),
                migrations.AlterField(
                    model_name="installation",
                    name="sequence_at",
                    field=models.DateTimeField(blank=True, db_column="beat_at", null=True),
                ),
                migrations.AlterField(
                    model_name="installation",
                    name="stale_since",
                    field=models.DateTimeField(blank=True, db_column="set_back_at", null=True),
                ),
                migrations.AlterField(
                    model_name="operation",
                    name="deletion_report",
                    field=models.JSONField(blank=True, db_column="receipt", null=True),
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
                            ("resize", "Resize"),
                            ("upgrade", "Upgrade"),
                            ("back_up", "Back up"),
                            ("restore_backup", "Restore backup"),
                            ("start_new_engine", "Start new engine"),
                            ("stop_former", "Stop former engine"),
                            ("delete_former", "Delete old data"),
                        ],
                        max_length=16,
                    ),
                ),
                migrations.AlterField(
                    model_name="operation",
                    name="state",
                    field=models.CharField(
                        choices=[
                            ("pending", "Queued"),
                            ("running", "In progress"),
                            ("succeeded", "Completed"),
                            ("failed", "Failed"),
                            ("cancelled", "Cancelled"),
                        ],
                        default="pending",
                        max_length=12,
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
                        ],
                        max_length=16,
                    ),
                ),
                migrations.AlterField(
                    model_name="operationstep",
                    name="state",
                    field=models.CharField(
                        choices=[
                            ("pending", "Queued"),
                            ("running", "In progress"),
                            ("done", "Completed"),
                            ("failed", "Failed"),
                            ("skipped", "Skipped"),
                        ],
                        default="pending",
                        max_length=8,
                    ),
                ),
                migrations.AlterField(
                    model_name="orphan",
                    name="kind",
                    field=models.CharField(
                        choices=[("cluster", "Cluster"), ("backup", "Backup"), ("loss", "Missing cluster")],
                        max_length=12,
                    ),
                ),
                migrations.AlterField(
                    model_name="orphan",
                    name="manifest",
                    field=models.JSONField(db_column="card", default=dict),
                ),
                migrations.AlterField(
                    model_name="orphan",
                    name="region",
                    field=models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="orphans", to="provisioning.region"
                    ),
                ),
                migrations.AlterField(
                    model_name="orphan",
                    name="state",
                    field=models.CharField(
                        choices=[
                            ("found", "Found"),
                            ("missing", "Missing"),
                            ("removing", "Deleting"),
                            ("gone", "Gone"),
                            ("adopted", "Adopted"),
                            ("settled", "Resolved"),
                        ],
                        max_length=12,
                    ),
                ),
                migrations.AlterField(
                    model_name="region",
                    name="cluster_count",
                    field=models.PositiveIntegerField(db_column="placed", db_default=0, default=0, editable=False),
                ),
                migrations.AlterField(
                    model_name="region",
                    name="labels",
                    field=django.contrib.postgres.fields.ArrayField(
                        base_field=models.CharField(max_length=127),
                        blank=True,
                        db_default=[],
                        default=list,
                        help_text="Comma-separated, such as country=de. A new cluster can require labels.",
                        size=None,
                    ),
                ),
                migrations.AlterField(
                    model_name="region",
                    name="max_clusters",
                    field=models.PositiveIntegerField(
                        blank=True, help_text="The maximum number of clusters. Empty: no limit.", null=True
                    ),
                ),
                migrations.AlterField(
                    model_name="region",
                    name="sequence",
                    field=models.PositiveBigIntegerField(db_column="beat", db_default=0, default=0, editable=False),
                ),
                migrations.AlterField(
                    model_name="region",
                    name="unreachable_reason",
                    field=models.CharField(
                        blank=True, db_column="silence", db_default="", default="", editable=False, max_length=300
                    ),
                ),
                migrations.AlterField(
                    model_name="region",
                    name="unreachable_since",
                    field=models.DateTimeField(blank=True, db_column="silent_since", editable=False, null=True),
                ),
                migrations.AlterField(
                    model_name="release",
                    name="is_offered",
                    field=models.BooleanField(default=True, verbose_name="available"),
                ),
                migrations.AlterField(
                    model_name="release",
                    name="rolls_from",
                    field=django.contrib.postgres.fields.ArrayField(
                        base_field=models.CharField(max_length=20),
                        blank=True,
                        db_default=[],
                        default=list,
                        help_text="The releases from which a rolling upgrade, one node at a time, is possible.",
                        size=None,
                    ),
                ),
                migrations.AlterField(
                    model_name="size",
                    name="is_offered",
                    field=models.BooleanField(default=True, verbose_name="available"),
                ),
                migrations.AlterField(
                    model_name="size",
                    name="nodes",
                    field=models.PositiveSmallIntegerField(db_column="brokers"),
                ),
            ]
        ),
    ]
