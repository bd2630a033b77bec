"""Announcements, which only operators write; and labels for the operator site, which change no column."""

import uuid

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("provisioning", "0017_catalogue_of_our_own_engine"),
    ]

    operations = [
        migrations.CreateModel(
            name="Announcement",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ("text", models.CharField(max_length=300)),
                (
                    "ends_at",
                    models.DateTimeField(
                        blank=True, help_text="In UTC. Empty: it is shown until you delete it.", null=True
                    ),
                ),
            ],
        ),
        migrations.AlterField(
            model_name="backup",
            name="reason",
            field=models.CharField(
                choices=[("asked_for", "Asked for"), ("scheduled", "Scheduled"), ("before_upgrade", "Before upgrade")],
                max_length=16,
            ),
        ),
        migrations.AlterField(
            model_name="backup",
            name="verified_at",
            field=models.DateTimeField(blank=True, null=True, verbose_name="restore tested"),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="backup_due_at",
            field=models.DateTimeField(blank=True, null=True, verbose_name="next backup"),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="backup_every_hours",
            field=models.PositiveSmallIntegerField(
                db_default=0, default=0, help_text="0: only when somebody asks.", verbose_name="hours between backups"
            ),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="claimed_at",
            field=models.DateTimeField(blank=True, null=True, verbose_name="last taken by a worker"),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="data_epoch",
            field=models.PositiveIntegerField(db_default=0, default=0, verbose_name="data version"),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="data_source",
            field=models.ForeignKey(
                blank=True,
                db_index=False,
                null=True,
                on_delete=django.db.models.deletion.PROTECT,
                related_name="+",
                to="provisioning.backup",
                verbose_name="restored from backup",
            ),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="deaths",
            field=models.PositiveSmallIntegerField(db_default=0, default=0, verbose_name="worker crashes in a row"),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="delete_after",
            field=models.DateTimeField(blank=True, null=True, verbose_name="undo possible until"),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="drill_due_at",
            field=models.DateTimeField(blank=True, null=True, verbose_name="next restore test"),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="drill_every_days",
            field=models.PositiveSmallIntegerField(
                db_default=0, default=0, help_text="0: only when asked.", verbose_name="days between restore tests"
            ),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="drill_of",
            field=models.ForeignKey(
                blank=True,
                db_index=False,
                null=True,
                on_delete=django.db.models.deletion.PROTECT,
                related_name="drills",
                to="provisioning.backup",
                verbose_name="restore test of backup",
            ),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="due_at",
            field=models.DateTimeField(
                blank=True,
                db_default=django.db.models.functions.datetime.Now(),
                null=True,
                verbose_name="next reconciliation",
            ),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="endpoint_grpc",
            field=models.CharField(blank=True, max_length=200, verbose_name="gRPC address"),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="endpoint_rest",
            field=models.CharField(blank=True, max_length=200, verbose_name="REST address"),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="failures",
            field=models.PositiveIntegerField(default=0, verbose_name="failures in a row"),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="former_release",
            field=models.ForeignKey(
                blank=True,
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
            name="hold",
            field=models.CharField(
                blank=True,
                choices=[("", ""), ("set_back", "Set back"), ("unexplained", "Unexplained")],
                db_default="",
                default="",
                max_length=16,
            ),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="is_on_trial",
            field=models.BooleanField(db_default=False, default=False, verbose_name="upgrade or restore in progress"),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="lease_epoch",
            field=models.PositiveBigIntegerField(default=0, verbose_name="fencing token"),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="lease_expires_at",
            field=models.DateTimeField(blank=True, null=True, verbose_name="worker’s lease ends"),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="lifecycle",
            field=models.CharField(
                choices=[("running", "Running"), ("suspended", "Suspended"), ("deleted", "Deleted")],
                default="running",
                max_length=12,
                verbose_name="desired state",
            ),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="plan_type",
            field=models.ForeignKey(
                db_index=False,
                on_delete=django.db.models.deletion.PROTECT,
                related_name="clusters",
                to="provisioning.plantype",
                verbose_name="size",
            ),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="seen_at",
            field=models.DateTimeField(blank=True, null=True, verbose_name="last observed"),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="start_after",
            field=models.DateTimeField(blank=True, null=True, verbose_name="next start not before"),
        ),
        migrations.AlterField(
            model_name="cluster",
            name="trial_ends_at",
            field=models.DateTimeField(blank=True, null=True, verbose_name="rolls back at"),
        ),
        migrations.AlterField(
            model_name="leftover",
            name="due_at",
            field=models.DateTimeField(blank=True, null=True, verbose_name="next attempt"),
        ),
        migrations.AlterField(
            model_name="operation",
            name="actor_label",
            field=models.CharField(max_length=254, verbose_name="requested by"),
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
                    ("restore", "Restore"),
                    ("revoke_access", "Revoke access"),
                    ("resize", "Resize"),
                    ("upgrade", "Upgrade"),
                    ("back_up", "Back up"),
                    ("restore_backup", "Restore backup"),
                    ("start_new_engine", "Start new engine"),
                    ("stop_former", "Stop former"),
                    ("delete_former", "Delete former"),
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
                    ("roll_brokers", "Roll brokers"),
                    ("await_healthy", "Await healthy"),
                    ("rescale", "Rescale"),
                    ("retire_brokers", "Retire brokers"),
                    ("rebalance", "Rebalance"),
                    ("let_go", "Let go"),
                    ("undo_window", "Undo window"),
                    ("remove", "Remove"),
                    ("close", "Close"),
                    ("stop_former", "Stop former"),
                    ("delete_former", "Delete former"),
                ],
                max_length=16,
            ),
        ),
        migrations.AlterField(
            model_name="plantype",
            name="disk_mib",
            field=models.PositiveIntegerField(verbose_name="disk in MiB"),
        ),
        migrations.AlterField(
            model_name="plantype",
            name="memory_mib",
            field=models.PositiveIntegerField(verbose_name="memory in MiB"),
        ),
        migrations.AlterField(
            model_name="region",
            name="domain",
            field=models.CharField(
                help_text="A DNS name. With engines.example.com, clients reach CLUSTER-ID.engines.example.com.",
                max_length=100,
            ),
        ),
        migrations.RunSQL(
            """
            GRANT SELECT ON provisioning_announcement TO flowplane_app;
            GRANT SELECT, INSERT, UPDATE, DELETE ON provisioning_announcement TO flowplane_system;
            REVOKE INSERT, UPDATE, DELETE ON provisioning_announcement FROM flowplane_app;
            """,
            migrations.RunSQL.noop,
        ),
    ]
