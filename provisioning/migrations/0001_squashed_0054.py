"""The tables of release 0.3.0, for a new database. An existing one runs the replaced migrations that it lacks."""

import uuid

import django.contrib.postgres.fields
import django.db.models.deletion
import django.db.models.expressions
import django.db.models.functions.datetime
from django.db import migrations, models

from tenants.migrations._squashing import Additions, run_script


class Migration(migrations.Migration):
    replaces = [
        ("provisioning", "0001_initial"),
        ("provisioning", "0002_row_level_security"),
        ("provisioning", "0003_backups_and_upgrades"),
        ("provisioning", "0004_backups_behind_the_wall"),
        ("provisioning", "0005_turn_claims"),
        ("provisioning", "0006_turn_claim_indexes"),
        ("provisioning", "0007_kubernetes_regions"),
        ("provisioning", "0008_operation_receipt"),
        ("provisioning", "0009_regions_and_gateways"),
        ("provisioning", "0010_regions_are_counted"),
        ("provisioning", "0011_the_last_beats_time"),
        ("provisioning", "0012_beats_count_changes"),
        ("provisioning", "0013_clusters_that_are_missing"),
        ("provisioning", "0014_the_beat_sent_to_a_region"),
        ("provisioning", "0015_releases_of_our_own_engine"),
        ("provisioning", "0016_former_engines"),
        ("provisioning", "0017_catalogue_of_our_own_engine"),
        ("provisioning", "0018_announcements_and_labels"),
        ("provisioning", "0019_python_names"),
        ("provisioning", "0020_repair_drift_step"),
        ("provisioning", "0021_engine_release_1_1"),
        ("provisioning", "0022_sizes_with_several_nodes"),
        ("provisioning", "0023_engine_release_1_2"),
        ("provisioning", "0024_point_in_time_recovery"),
        ("provisioning", "0025_cleanup_index"),
        ("provisioning", "0026_engine_release_1_3"),
        ("provisioning", "0027_engine_release_1_4"),
        ("provisioning", "0028_downgrades"),
        ("provisioning", "0029_engine_release_1_4_downgrades"),
        ("provisioning", "0030_alert_mails"),
        ("provisioning", "0031_engine_release_1_5"),
        ("provisioning", "0032_usage_spans"),
        ("provisioning", "0033_sleep_calendars"),
        ("provisioning", "0034_engine_release_1_6"),
        ("provisioning", "0035_engine_release_1_7"),
        ("provisioning", "0036_resizes_labels_and_exits"),
        ("provisioning", "0037_rows_in_use_are_fixed"),
        ("provisioning", "0038_meter_all_managed_releases"),
        ("provisioning", "0039_cpu_shares"),
        ("provisioning", "0040_limits_above_present_use"),
        ("provisioning", "0041_clusters_grow"),
        ("provisioning", "0042_operator_actions"),
        ("provisioning", "0043_figures_for_operators"),
        ("provisioning", "0044_operator_list_indexes"),
        ("provisioning", "0045_pending_maintenance"),
        ("provisioning", "0046_service_notices"),
        ("provisioning", "0047_stored_folders"),
        ("provisioning", "0048_fleet_upgrades"),
        ("provisioning", "0049_moves"),
        ("provisioning", "0050_copied_erasures"),
        ("provisioning", "0051_clusters_keep_connector_jobs"),
        ("provisioning", "0052_cluster_of_audience"),
        ("provisioning", "0053_cluster_tags"),
        ("provisioning", "0054_announced_health"),
    ]

    dependencies = [
        ("billing", "0001_squashed_0017"),
        ("tenants", "0003_squashed_0029"),
    ]

    operations = [
        Additions(
            [
                migrations.CreateModel(
                    name="Channel",
                    fields=[
                        ("slug", models.SlugField(max_length=32, primary_key=True, serialize=False)),
                        ("name", models.CharField(max_length=50)),
                        (
                            "default_release",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="provisioning.release"
                            ),
                        ),
                        ("releases", models.ManyToManyField(related_name="channels", to="provisioning.release")),
                    ],
                ),
                migrations.CreateModel(
                    name="Region",
                    fields=[
                        ("slug", models.SlugField(max_length=32, primary_key=True, serialize=False)),
                        ("name", models.CharField(max_length=50)),
                        (
                            "backend",
                            models.CharField(
                                choices=[("local", "local process"), ("kubernetes", "Kubernetes")], max_length=16
                            ),
                        ),
                        (
                            "domain",
                            models.CharField(
                                help_text="A DNS name. With engines.example.com, clients reach CLUSTER-ID.engines.example.com.",
                                max_length=100,
                            ),
                        ),
                        (
                            "is_open",
                            models.BooleanField(default=True, help_text="Whether new clusters may be placed here."),
                        ),
                        ("answered_at", models.DateTimeField(blank=True, editable=False, null=True)),
                        ("draining_since", models.DateTimeField(blank=True, editable=False, null=True)),
                        (
                            "labels",
                            django.contrib.postgres.fields.ArrayField(
                                base_field=models.CharField(max_length=127),
                                blank=True,
                                db_default=[],
                                default=list,
                                help_text="Comma-separated, such as country=de. A new cluster can require labels.",
                                size=None,
                            ),
                        ),
                        (
                            "maintenance_note",
                            models.CharField(blank=True, db_default="", default="", editable=False, max_length=200),
                        ),
                        ("maintenance_since", models.DateTimeField(blank=True, editable=False, null=True)),
                        (
                            "max_clusters",
                            models.PositiveIntegerField(
                                blank=True, help_text="The maximum number of clusters. Empty: no limit.", null=True
                            ),
                        ),
                        (
                            "cluster_count",
                            models.PositiveIntegerField(db_column="placed", db_default=0, default=0, editable=False),
                        ),
                        (
                            "unreachable_since",
                            models.DateTimeField(blank=True, db_column="silent_since", editable=False, null=True),
                        ),
                        (
                            "unreachable_reason",
                            models.CharField(
                                blank=True,
                                db_column="silence",
                                db_default="",
                                default="",
                                editable=False,
                                max_length=300,
                            ),
                        ),
                        (
                            "sequence",
                            models.PositiveBigIntegerField(db_column="beat", db_default=0, default=0, editable=False),
                        ),
                        (
                            "installed_releases",
                            django.contrib.postgres.fields.ArrayField(
                                base_field=models.CharField(max_length=20),
                                blank=True,
                                editable=False,
                                null=True,
                                size=None,
                            ),
                        ),
                        (
                            "total_memory_gib",
                            models.PositiveIntegerField(
                                blank=True,
                                help_text="What engines can have. It only serves forecasts and alerts. Empty in a local region: its machine’s.",
                                null=True,
                                verbose_name="total memory in GiB",
                            ),
                        ),
                        (
                            "total_cores",
                            models.PositiveIntegerField(
                                blank=True,
                                help_text="What engines can have. It only serves forecasts and alerts. Empty in a local region: its machine’s.",
                                null=True,
                                verbose_name="total CPU cores",
                            ),
                        ),
                        ("image_check", models.TextField(blank=True, db_default="", default="", editable=False)),
                        (
                            "unverified_releases",
                            django.contrib.postgres.fields.ArrayField(
                                base_field=models.CharField(max_length=20),
                                blank=True,
                                db_default=[],
                                default=list,
                                size=None,
                            ),
                        ),
                        ("drain_deadline", models.DateTimeField(blank=True, editable=False, null=True)),
                        ("drain_reason", models.CharField(db_default="", default="", editable=False, max_length=500)),
                        ("lost_since", models.DateTimeField(blank=True, editable=False, null=True)),
                    ],
                ),
                migrations.CreateModel(
                    name="Release",
                    fields=[
                        ("version", models.CharField(max_length=20, primary_key=True, serialize=False)),
                        (
                            "licence",
                            models.CharField(
                                db_default="apache-2.0", default="apache-2.0", editable=False, max_length=32
                            ),
                        ),
                        ("serves_rest", models.BooleanField(db_default=False, default=False, editable=False)),
                        (
                            "upgrades_from",
                            django.contrib.postgres.fields.ArrayField(
                                base_field=models.CharField(max_length=20), blank=True, default=list, size=None
                            ),
                        ),
                        ("is_offered", models.BooleanField(default=True, verbose_name="available")),
                        (
                            "rolls_from",
                            django.contrib.postgres.fields.ArrayField(
                                base_field=models.CharField(max_length=20),
                                blank=True,
                                db_default=[],
                                default=list,
                                help_text="The releases from which a rolling upgrade, one node at a time, is possible.",
                                size=None,
                            ),
                        ),
                        (
                            "downgrades_to",
                            django.contrib.postgres.fields.ArrayField(
                                base_field=models.CharField(max_length=20),
                                blank=True,
                                db_default=[],
                                default=list,
                                help_text="Earlier releases that can read everything this release writes, backups included.",
                                size=None,
                            ),
                        ),
                        (
                            "is_stopped",
                            models.BooleanField(
                                db_default=False,
                                default=False,
                                help_text="Set when a fleet upgrade fails. No new cluster and no upgrade gets a stopped release.",
                                verbose_name="stopped",
                            ),
                        ),
                        (
                            "supported_until",
                            models.DateField(
                                blank=True,
                                help_text="45 days before, a fleet upgrade to the channel’s default starts by itself.",
                                null=True,
                            ),
                        ),
                    ],
                ),
                migrations.CreateModel(
                    name="Cluster",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        ("name", models.CharField(max_length=50)),
                        (
                            "stage",
                            models.CharField(
                                choices=[("dev", "dev"), ("test", "test"), ("stage", "stage"), ("prod", "prod")],
                                max_length=8,
                            ),
                        ),
                        ("partitions", models.PositiveSmallIntegerField()),
                        (
                            "created_at",
                            models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                        ),
                        (
                            "lifecycle",
                            models.CharField(
                                choices=[("running", "Running"), ("suspended", "Suspended"), ("deleted", "Deleted")],
                                default="running",
                                max_length=12,
                                verbose_name="desired state",
                            ),
                        ),
                        ("is_protected", models.BooleanField(default=False)),
                        (
                            "delete_after",
                            models.DateTimeField(blank=True, null=True, verbose_name="undo possible until"),
                        ),
                        ("spec_generation", models.PositiveIntegerField(default=1)),
                        ("observed_generation", models.PositiveIntegerField(default=0)),
                        ("conditions", models.JSONField(default=list)),
                        ("was_healthy", models.BooleanField(default=False)),
                        ("endpoint_grpc", models.CharField(blank=True, max_length=200, verbose_name="address (gRPC)")),
                        ("endpoint_rest", models.CharField(blank=True, max_length=200, verbose_name="address (REST)")),
                        ("deleted_at", models.DateTimeField(blank=True, null=True)),
                        (
                            "due_at",
                            models.DateTimeField(
                                blank=True,
                                db_default=django.db.models.functions.datetime.Now(),
                                null=True,
                                verbose_name="next reconciliation",
                            ),
                        ),
                        (
                            "lease_expires_at",
                            models.DateTimeField(blank=True, null=True, verbose_name="worker’s lease ends"),
                        ),
                        ("failures", models.PositiveIntegerField(default=0, verbose_name="failures in a row")),
                        ("start_attempts", models.PositiveIntegerField(default=0)),
                        (
                            "start_after",
                            models.DateTimeField(blank=True, null=True, verbose_name="next start not before"),
                        ),
                        (
                            "audience",
                            models.OneToOneField(
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="cluster",
                                to="tenants.audience",
                            ),
                        ),
                        (
                            "channel",
                            models.ForeignKey(
                                db_index=False,
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="clusters",
                                to="provisioning.channel",
                            ),
                        ),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        (
                            "region",
                            models.ForeignKey(
                                db_index=False,
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="clusters",
                                to="provisioning.region",
                            ),
                        ),
                        (
                            "release",
                            models.ForeignKey(
                                db_index=False,
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="clusters",
                                to="provisioning.release",
                            ),
                        ),
                        ("backup_due_at", models.DateTimeField(blank=True, null=True, verbose_name="next backup")),
                        (
                            "backup_every_hours",
                            models.PositiveSmallIntegerField(
                                db_default=0,
                                default=0,
                                help_text="0: manual only.",
                                verbose_name="hours between backups",
                            ),
                        ),
                        ("backups_kept", models.PositiveSmallIntegerField(db_default=7, default=7)),
                        ("drill_due_at", models.DateTimeField(blank=True, null=True, verbose_name="next restore test")),
                        (
                            "drill_every_days",
                            models.PositiveSmallIntegerField(
                                db_default=0,
                                default=0,
                                help_text="0: manual only.",
                                verbose_name="days between restore tests",
                            ),
                        ),
                        (
                            "data_source",
                            models.ForeignKey(
                                blank=True,
                                db_index=False,
                                null=True,
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="+",
                                to="provisioning.backup",
                                verbose_name="restored from backup",
                            ),
                        ),
                        (
                            "drill_of",
                            models.ForeignKey(
                                blank=True,
                                db_index=False,
                                null=True,
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="drills",
                                to="provisioning.backup",
                                verbose_name="restore test of backup",
                            ),
                        ),
                        (
                            "claimed_at",
                            models.DateTimeField(blank=True, null=True, verbose_name="last claimed by a worker"),
                        ),
                        (
                            "former_engine_release",
                            models.CharField(blank=True, db_default="", default="", max_length=20),
                        ),
                        (
                            "former_engine_state",
                            models.CharField(
                                blank=True,
                                choices=[
                                    ("", ""),
                                    ("stopping", "stopping"),
                                    ("stopped", "stopped"),
                                    ("deleting", "deleting"),
                                    ("deleted", "deleted"),
                                ],
                                db_default="",
                                default="",
                                max_length=12,
                            ),
                        ),
                        ("former_engine_runs", models.BooleanField(blank=True, null=True)),
                        (
                            "size",
                            models.ForeignKey(
                                db_column="plan_type_id",
                                db_index=False,
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="clusters",
                                to="provisioning.size",
                            ),
                        ),
                        (
                            "previous_release",
                            models.ForeignKey(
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
                        ("timeline", models.PositiveIntegerField(db_column="data_epoch", db_default=0, default=0)),
                        (
                            "is_rolling_out",
                            models.BooleanField(
                                db_column="is_on_trial",
                                db_default=False,
                                default=False,
                                verbose_name="upgrade or restore in progress",
                            ),
                        ),
                        (
                            "rollout_deadline",
                            models.DateTimeField(
                                blank=True, db_column="trial_ends_at", null=True, verbose_name="rolls back at"
                            ),
                        ),
                        (
                            "former_engine_locations",
                            django.contrib.postgres.fields.ArrayField(
                                base_field=models.TextField(),
                                blank=True,
                                db_column="former_engine_places",
                                db_default=[],
                                default=list,
                                size=None,
                            ),
                        ),
                        (
                            "former_engine_observed_at",
                            models.DateTimeField(blank=True, db_column="former_engine_seen_at", null=True),
                        ),
                        (
                            "observed_at",
                            models.DateTimeField(
                                blank=True, db_column="seen_at", null=True, verbose_name="last observed"
                            ),
                        ),
                        ("fencing_token", models.PositiveBigIntegerField(db_column="lease_epoch", default=0)),
                        (
                            "worker_crashes",
                            models.PositiveSmallIntegerField(
                                db_column="deaths", db_default=0, default=0, verbose_name="worker crashes in a row"
                            ),
                        ),
                        (
                            "pause_reason",
                            models.CharField(
                                blank=True,
                                choices=[
                                    ("", "Not paused"),
                                    ("set_back", "Stale database"),
                                    ("unexplained", "Deletion limit"),
                                ],
                                db_column="hold",
                                db_default="",
                                default="",
                                max_length=16,
                            ),
                        ),
                        (
                            "archive_days",
                            models.PositiveSmallIntegerField(
                                db_default=0,
                                default=0,
                                help_text="0: no log archive.",
                                verbose_name="days of point-in-time recovery",
                            ),
                        ),
                        (
                            "cleanup_due_at",
                            models.DateTimeField(
                                blank=True, null=True, verbose_name="next cleanup of the backup store"
                            ),
                        ),
                        (
                            "cleanup_error",
                            models.TextField(
                                blank=True, db_default="", default="", verbose_name="last cleanup’s error"
                            ),
                        ),
                        ("attention", models.BigIntegerField(db_default=0, default=0, editable=False)),
                        ("usage_due_at", models.DateTimeField(blank=True, editable=False, null=True)),
                        ("exits", models.JSONField(db_default=[], default=list, editable=False)),
                        (
                            "previous_size",
                            models.ForeignKey(
                                blank=True,
                                db_constraint=False,
                                db_index=False,
                                null=True,
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="+",
                                to="provisioning.size",
                                verbose_name="resizing from",
                            ),
                        ),
                        (
                            "required_labels",
                            django.contrib.postgres.fields.ArrayField(
                                base_field=models.CharField(max_length=127),
                                blank=True,
                                db_default=[],
                                default=list,
                                size=None,
                            ),
                        ),
                        (
                            "original_partitions",
                            models.PositiveSmallIntegerField(blank=True, editable=False, null=True),
                        ),
                        ("is_converting", models.BooleanField(db_default=False, default=False, editable=False)),
                        (
                            "is_organization_suspended",
                            models.BooleanField(db_default=False, default=False, editable=False),
                        ),
                        ("requested_restarts", models.PositiveIntegerField(db_default=0, default=0, editable=False)),
                        ("resumes_when_lifted", models.BooleanField(db_default=False, default=False, editable=False)),
                        (
                            "suspension_reason",
                            models.CharField(db_default="", default="", editable=False, max_length=500),
                        ),
                        ("home_domain", models.CharField(db_default="", default="", editable=False, max_length=100)),
                        ("is_lost", models.BooleanField(db_default=False, default=False, editable=False)),
                        ("is_recovering", models.BooleanField(db_default=False, default=False, editable=False)),
                        ("placement", models.PositiveIntegerField(db_default=0, default=0, editable=False)),
                        ("recovers_automatically", models.BooleanField(db_default=True, default=True)),
                        (
                            "token_versions",
                            django.contrib.postgres.fields.ArrayField(
                                base_field=models.PositiveIntegerField(),
                                db_default=[],
                                default=list,
                                editable=False,
                                size=None,
                            ),
                        ),
                        ("keeps_connector_jobs", models.BooleanField(db_default=True, default=False, editable=False)),
                        ("tags", models.JSONField(blank=True, db_default={}, default=dict)),
                        (
                            "is_announced_unhealthy",
                            models.BooleanField(db_default=False, default=False, editable=False),
                        ),
                    ],
                    options={
                        "indexes": [
                            models.Index(
                                condition=models.Q(("due_at__isnull", False)), fields=["due_at"], name="cluster_due"
                            ),
                            models.Index(fields=["organization", "-created_at", "-id"], name="cluster_newest_first"),
                            models.Index(
                                django.db.models.expressions.CombinedExpression(
                                    models.Func(
                                        models.Func(models.F("organization"), function="uuid_send"),
                                        15,
                                        function="get_byte",
                                        output_field=models.IntegerField(),
                                    ),
                                    "&",
                                    models.Value(31),
                                ),
                                models.F("due_at"),
                                condition=models.Q(("due_at__isnull", False)),
                                name="cluster_lane",
                            ),
                            models.Index(fields=["organization", "-claimed_at"], name="cluster_served"),
                            models.Index(
                                condition=models.Q(("cleanup_due_at__isnull", False)),
                                fields=["cleanup_due_at"],
                                name="cluster_cleanup",
                            ),
                            models.Index(fields=["created_at"], name="cluster_created"),
                        ],
                        "constraints": [
                            models.UniqueConstraint(
                                condition=models.Q(
                                    ("deleted_at", None), models.Q(("lifecycle", "deleted"), _negated=True)
                                ),
                                fields=("organization", "name"),
                                name="cluster_name_once",
                            )
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="Operation",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        (
                            "kind",
                            models.CharField(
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
                        (
                            "state",
                            models.CharField(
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
                        ("changes", models.JSONField(default=dict)),
                        ("spec_generation", models.PositiveIntegerField()),
                        ("actor_kind", models.CharField(max_length=12)),
                        ("actor_label", models.CharField(max_length=254, verbose_name="requested by")),
                        (
                            "created_at",
                            models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                        ),
                        ("started_at", models.DateTimeField(blank=True, null=True)),
                        ("finished_at", models.DateTimeField(blank=True, null=True)),
                        ("error_code", models.CharField(blank=True, max_length=40)),
                        ("error_message", models.TextField(blank=True)),
                        ("attempts", models.PositiveSmallIntegerField(default=1)),
                        (
                            "cluster",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="operations",
                                to="provisioning.cluster",
                            ),
                        ),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        ("deletion_report", models.JSONField(blank=True, db_column="receipt", null=True)),
                    ],
                    options={
                        "indexes": [
                            models.Index(fields=["organization", "-created_at", "-id"], name="operation_newest_first"),
                            models.Index(fields=["created_at"], name="operation_created"),
                            models.Index(
                                condition=models.Q(("state", "failed")),
                                fields=["kind", "created_at"],
                                name="operation_failed",
                            ),
                        ],
                        "constraints": [
                            models.UniqueConstraint(
                                condition=models.Q(("state__in", ["pending", "running"])),
                                fields=("cluster",),
                                name="operation_one_open",
                            )
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="OperationStep",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        ("position", models.PositiveSmallIntegerField()),
                        (
                            "kind",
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
                        (
                            "state",
                            models.CharField(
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
                        ("waits_for", models.TextField(blank=True)),
                        ("started_at", models.DateTimeField(blank=True, null=True)),
                        ("finished_at", models.DateTimeField(blank=True, null=True)),
                        ("attempts", models.PositiveSmallIntegerField(default=0)),
                        (
                            "operation",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.CASCADE,
                                related_name="steps",
                                to="provisioning.operation",
                            ),
                        ),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                    ],
                    options={
                        "ordering": ["position"],
                        "indexes": [
                            models.Index(
                                condition=models.Q(("state", "done")),
                                fields=["kind", "-finished_at"],
                                name="step_history",
                            )
                        ],
                        "constraints": [
                            models.UniqueConstraint(fields=("operation", "position"), name="step_position_once")
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="Installation",
                    fields=[
                        ("id", models.PositiveSmallIntegerField(default=1, primary_key=True, serialize=False)),
                        ("report", models.JSONField(default=dict)),
                        ("has_acted", models.BooleanField(db_default=False, default=False)),
                        ("sequence", models.PositiveBigIntegerField(db_column="beat", default=0)),
                        ("sequence_at", models.DateTimeField(blank=True, db_column="beat_at", null=True)),
                        ("stale_since", models.DateTimeField(blank=True, db_column="set_back_at", null=True)),
                    ],
                ),
                migrations.CreateModel(
                    name="Backup",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        ("number", models.PositiveBigIntegerField()),
                        (
                            "reason",
                            models.CharField(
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
                        (
                            "state",
                            models.CharField(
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
                        ("partitions", models.PositiveSmallIntegerField()),
                        ("replication_factor", models.PositiveSmallIntegerField()),
                        (
                            "created_at",
                            models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                        ),
                        ("finished_at", models.DateTimeField(blank=True, null=True)),
                        ("error_message", models.TextField(blank=True)),
                        ("verified_at", models.DateTimeField(blank=True, null=True, verbose_name="restore tested")),
                        (
                            "recovery_seconds",
                            models.FloatField(blank=True, null=True, verbose_name="recovery time in seconds"),
                        ),
                        ("loss_seconds", models.FloatField(blank=True, null=True, verbose_name="data loss in seconds")),
                        (
                            "cluster",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="backups",
                                to="provisioning.cluster",
                            ),
                        ),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                        (
                            "release",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="provisioning.release"
                            ),
                        ),
                        ("nodes", models.PositiveSmallIntegerField(db_column="brokers")),
                        ("as_of", models.DateTimeField(blank=True, null=True, verbose_name="point in time")),
                    ],
                    options={
                        "indexes": [
                            models.Index(fields=["organization", "-created_at", "-id"], name="backup_newest_first"),
                            models.Index(fields=["created_at"], name="backup_created"),
                        ],
                        "constraints": [
                            models.UniqueConstraint(fields=("cluster", "number"), name="backup_number_once"),
                            models.UniqueConstraint(
                                condition=models.Q(("state", "wanted")), fields=("cluster",), name="backup_one_wanted"
                            ),
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="Announcement",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        ("text", models.CharField(max_length=300)),
                        (
                            "ends_at",
                            models.DateTimeField(
                                blank=True, help_text="In UTC. Empty: when an update ends it.", null=True
                            ),
                        ),
                        (
                            "changed_at",
                            models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                        ),
                        (
                            "created_at",
                            models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                        ),
                        ("is_automatic", models.BooleanField(db_default=False, default=False, editable=False)),
                        ("is_draft", models.BooleanField(db_default=False, default=False, editable=False)),
                        (
                            "kind",
                            models.CharField(
                                choices=[
                                    ("information", "Information"),
                                    ("maintenance", "Maintenance"),
                                    ("disruption", "Disruption"),
                                    ("outage", "Outage"),
                                ],
                                db_default="information",
                                default="information",
                                max_length=12,
                            ),
                        ),
                        ("mailings", models.IntegerField(db_default=0, default=0, editable=False)),
                        ("published_at", models.DateTimeField(editable=False, null=True)),
                        ("queued_mailing", models.IntegerField(db_default=0, default=0, editable=False)),
                        (
                            "regions",
                            django.contrib.postgres.fields.ArrayField(
                                base_field=models.CharField(max_length=32),
                                blank=True,
                                db_default=[],
                                default=list,
                                size=None,
                            ),
                        ),
                        (
                            "starts_at",
                            models.DateTimeField(
                                blank=True, help_text="In UTC. Empty: when you publish it.", null=True
                            ),
                        ),
                        ("updates", models.JSONField(db_default=[], default=list, editable=False)),
                    ],
                    options={
                        "verbose_name": "service notice",
                    },
                ),
                migrations.CreateModel(
                    name="Size",
                    fields=[
                        ("slug", models.SlugField(max_length=32, primary_key=True, serialize=False)),
                        ("name", models.CharField(max_length=50)),
                        (
                            "partitions",
                            models.PositiveSmallIntegerField(
                                help_text="A resize can add partitions, but not remove any."
                            ),
                        ),
                        ("replication_factor", models.PositiveSmallIntegerField()),
                        ("memory_mib", models.PositiveIntegerField(verbose_name="memory in MiB")),
                        ("heap_mib", models.PositiveIntegerField(db_default=0, default=0, editable=False)),
                        ("disk_mib", models.PositiveIntegerField(verbose_name="disk in MiB")),
                        ("is_offered", models.BooleanField(default=True, verbose_name="available")),
                        (
                            "gateway",
                            models.CharField(
                                choices=[("embedded", "embedded"), ("standalone", "standalone")],
                                db_default="embedded",
                                default="embedded",
                                editable=False,
                                max_length=12,
                            ),
                        ),
                        ("nodes", models.PositiveSmallIntegerField(db_column="brokers")),
                        (
                            "cpu_millis",
                            models.PositiveIntegerField(
                                db_default=200, default=200, verbose_name="CPU share in millicores"
                            ),
                        ),
                    ],
                    options={
                        "db_table": "provisioning_plantype",
                    },
                ),
                migrations.CreateModel(
                    name="Orphan",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        (
                            "kind",
                            models.CharField(
                                choices=[("cluster", "Cluster"), ("backup", "Backup"), ("loss", "Missing cluster")],
                                max_length=12,
                            ),
                        ),
                        ("cluster_id", models.UUIDField()),
                        ("reference", models.CharField(blank=True, max_length=20)),
                        (
                            "state",
                            models.CharField(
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
                        ("reason", models.CharField(max_length=200)),
                        ("found", models.JSONField(default=list)),
                        (
                            "found_at",
                            models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                        ),
                        ("since", models.DateTimeField(blank=True, null=True)),
                        ("due_at", models.DateTimeField(blank=True, null=True, verbose_name="next attempt")),
                        ("attempts", models.PositiveIntegerField(default=0)),
                        ("error_message", models.TextField(blank=True)),
                        ("ended_at", models.DateTimeField(blank=True, null=True)),
                        (
                            "organization",
                            models.ForeignKey(
                                blank=True,
                                null=True,
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="+",
                                to="tenants.organization",
                            ),
                        ),
                        (
                            "region",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT,
                                related_name="orphans",
                                to="provisioning.region",
                            ),
                        ),
                        ("manifest", models.JSONField(db_column="card", default=dict)),
                    ],
                    options={
                        "indexes": [
                            models.Index(
                                condition=models.Q(("due_at__isnull", False)), fields=["due_at"], name="leftover_due"
                            )
                        ],
                        "constraints": [
                            models.UniqueConstraint(
                                condition=models.Q(("ended_at", None)),
                                fields=("region", "kind", "cluster_id", "reference"),
                                name="leftover_once",
                            )
                        ],
                        "db_table": "provisioning_leftover",
                    },
                ),
                migrations.CreateModel(
                    name="AlertSubscription",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        ("mailed_attention", models.BigIntegerField(db_default=0, default=0)),
                        ("mailed_at", models.DateTimeField(blank=True, null=True)),
                        (
                            "cluster",
                            models.ForeignKey(
                                db_index=False,
                                on_delete=django.db.models.deletion.CASCADE,
                                related_name="+",
                                to="provisioning.cluster",
                            ),
                        ),
                        (
                            "membership",
                            models.ForeignKey(
                                db_constraint=False,
                                on_delete=django.db.models.deletion.CASCADE,
                                related_name="+",
                                to="tenants.membership",
                            ),
                        ),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                    ],
                    options={
                        "constraints": [
                            models.UniqueConstraint(fields=("cluster", "membership"), name="alert_subscription_once")
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="SleepCalendar",
                    fields=[
                        (
                            "cluster",
                            models.OneToOneField(
                                on_delete=django.db.models.deletion.CASCADE,
                                primary_key=True,
                                related_name="+",
                                serialize=False,
                                to="provisioning.cluster",
                            ),
                        ),
                        (
                            "weekdays",
                            django.contrib.postgres.fields.ArrayField(
                                base_field=models.PositiveSmallIntegerField(), size=None
                            ),
                        ),
                        ("starts", models.TimeField()),
                        ("ends", models.TimeField()),
                        ("time_zone", models.CharField(max_length=64)),
                        ("confirmed_by", models.CharField(blank=True, max_length=254)),
                        ("saved_at", models.DateTimeField()),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                    ],
                ),
                migrations.CreateModel(
                    name="SleepState",
                    fields=[
                        (
                            "cluster",
                            models.OneToOneField(
                                on_delete=django.db.models.deletion.CASCADE,
                                primary_key=True,
                                related_name="+",
                                serialize=False,
                                to="provisioning.cluster",
                            ),
                        ),
                        (
                            "reason",
                            models.CharField(
                                blank=True,
                                choices=[
                                    ("calendar", "Calendar"),
                                    ("budget_at_night", "Budget at night"),
                                    ("budget", "Budget"),
                                    ("budget_confirmed", "Budget confirmed"),
                                ],
                                max_length=16,
                            ),
                        ),
                        ("since", models.DateTimeField(blank=True, null=True)),
                        ("until", models.DateTimeField(blank=True, null=True)),
                        ("due_at", models.DateTimeField(blank=True, null=True)),
                        ("checked_generation", models.PositiveIntegerField(default=0)),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                    ],
                ),
                migrations.CreateModel(
                    name="ClusterReading",
                    fields=[
                        (
                            "cluster",
                            models.OneToOneField(
                                db_constraint=False,
                                on_delete=django.db.models.deletion.DO_NOTHING,
                                primary_key=True,
                                related_name="reading",
                                serialize=False,
                                to="provisioning.cluster",
                            ),
                        ),
                        ("read_at", models.DateTimeField(null=True)),
                        ("nodes", models.JSONField(default=list)),
                        ("memory_mib", models.BigIntegerField(default=0)),
                        ("cpu_millis", models.BigIntegerField(default=0)),
                        ("records_per_minute", models.BigIntegerField(default=0)),
                        ("requested_at", models.DateTimeField(null=True)),
                        ("logs", models.JSONField(default=list)),
                        ("logs_read_at", models.DateTimeField(null=True)),
                    ],
                    options={
                        "indexes": [
                            models.Index(fields=["-cpu_millis", "-records_per_minute"], name="reading_busiest_first"),
                            models.Index(
                                condition=models.Q(("requested_at__isnull", False)),
                                fields=["requested_at"],
                                name="reading_requested",
                            ),
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="RegionDay",
                    fields=[
                        (
                            "pk",
                            models.CompositePrimaryKey(
                                "region", "day", blank=True, editable=False, primary_key=True, serialize=False
                            ),
                        ),
                        (
                            "region",
                            models.ForeignKey(
                                db_constraint=False,
                                db_index=False,
                                on_delete=django.db.models.deletion.DO_NOTHING,
                                related_name="+",
                                to="provisioning.region",
                            ),
                        ),
                        ("day", models.DateField()),
                        ("memory_mib", models.BigIntegerField(default=0)),
                        ("used_memory_mib", models.BigIntegerField(default=0)),
                        ("cpu_millis", models.BigIntegerField(default=0)),
                        ("used_cpu_millis", models.BigIntegerField(default=0)),
                    ],
                ),
                migrations.CreateModel(
                    name="KeptFigures",
                    fields=[
                        ("name", models.CharField(max_length=32, primary_key=True, serialize=False)),
                        ("computed_at", models.DateTimeField()),
                        ("figures", models.JSONField()),
                    ],
                ),
                migrations.CreateModel(
                    name="MaintenanceWindow",
                    fields=[
                        (
                            "cluster",
                            models.OneToOneField(
                                on_delete=django.db.models.deletion.CASCADE,
                                primary_key=True,
                                related_name="window",
                                serialize=False,
                                to="provisioning.cluster",
                            ),
                        ),
                        (
                            "weekdays",
                            django.contrib.postgres.fields.ArrayField(
                                base_field=models.PositiveSmallIntegerField(), size=None
                            ),
                        ),
                        ("starts", models.TimeField()),
                        ("ends", models.TimeField()),
                        ("time_zone", models.CharField(max_length=64)),
                        ("is_volunteer", models.BooleanField(default=False)),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                    ],
                ),
                migrations.CreateModel(
                    name="PendingMaintenance",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        ("kind", models.CharField(choices=[("upgrade", "Upgrade"), ("move", "Move")], max_length=12)),
                        (
                            "state",
                            models.CharField(
                                choices=[
                                    ("waiting", "Waiting"),
                                    ("started", "Started"),
                                    ("completed", "Completed"),
                                    ("failed", "Failed"),
                                    ("cancelled", "Cancelled"),
                                ],
                                default="waiting",
                                max_length=12,
                            ),
                        ),
                        ("source", models.CharField(max_length=32)),
                        ("target", models.CharField(blank=True, max_length=32)),
                        ("reason", models.CharField(max_length=500)),
                        (
                            "created_at",
                            models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                        ),
                        ("not_before", models.DateTimeField()),
                        ("deadline", models.DateTimeField(blank=True, null=True)),
                        ("due_at", models.DateTimeField(blank=True, null=True)),
                        ("max_parallel", models.PositiveSmallIntegerField(default=5)),
                        ("refusal", models.TextField(blank=True)),
                        ("mailed_at", models.DateTimeField(blank=True, null=True)),
                        ("is_reminded", models.BooleanField(default=False)),
                        (
                            "cluster",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.CASCADE,
                                related_name="maintenance",
                                to="provisioning.cluster",
                            ),
                        ),
                        (
                            "operation",
                            models.ForeignKey(
                                blank=True,
                                null=True,
                                on_delete=django.db.models.deletion.CASCADE,
                                related_name="+",
                                to="provisioning.operation",
                            ),
                        ),
                        (
                            "organization",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                            ),
                        ),
                    ],
                    options={
                        "verbose_name_plural": "pending maintenance",
                        "indexes": [models.Index(fields=["state", "due_at"], name="maintenance_due")],
                        "constraints": [
                            models.UniqueConstraint(
                                condition=models.Q(("state__in", ["waiting", "started"])),
                                fields=("cluster", "kind"),
                                name="maintenance_one_unfinished",
                            )
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="StoredFolder",
                    fields=[
                        (
                            "id",
                            models.BigAutoField(
                                auto_created=True, primary_key=True, serialize=False, verbose_name="ID"
                            ),
                        ),
                        (
                            "cluster",
                            models.ForeignKey(
                                db_constraint=False,
                                db_index=False,
                                on_delete=django.db.models.deletion.DO_NOTHING,
                                related_name="folders",
                                to="provisioning.cluster",
                            ),
                        ),
                        ("location", models.TextField()),
                        ("role", models.CharField(max_length=12)),
                        ("region_slug", models.CharField(max_length=32)),
                        ("since", models.DateTimeField(db_default=django.db.models.functions.datetime.Now())),
                        ("source", models.TextField(default="")),
                        ("last_point", models.TextField(default="")),
                        ("poll_error", models.TextField(default="")),
                        ("error", models.TextField(default="")),
                        ("complete_at", models.DateTimeField(null=True)),
                        ("current_at", models.DateTimeField(null=True)),
                        ("poll_at", models.DateTimeField(null=True)),
                        ("due_at", models.DateTimeField(null=True)),
                        ("claimed_until", models.DateTimeField(null=True)),
                        ("last_erasures", models.TextField(db_default="", default="")),
                    ],
                    options={
                        "constraints": [models.UniqueConstraint(fields=("cluster", "location"), name="folder_once")],
                        "indexes": [
                            models.Index(
                                condition=models.Q(("poll_at__isnull", False)), fields=["poll_at"], name="folder_poll"
                            ),
                            models.Index(
                                condition=models.Q(("due_at__isnull", False)), fields=["due_at"], name="folder_due"
                            ),
                        ],
                    },
                ),
                migrations.CreateModel(
                    name="FleetUpgrade",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        ("from_release", models.CharField(blank=True, max_length=20)),
                        ("support_ends", models.DateField(blank=True, null=True)),
                        ("is_rollback", models.BooleanField(default=False)),
                        ("reason", models.CharField(max_length=500)),
                        ("is_urgent", models.BooleanField(default=False)),
                        ("notice_days", models.PositiveSmallIntegerField(default=7)),
                        ("observe_minutes", models.PositiveSmallIntegerField(blank=True, null=True)),
                        ("max_parallel", models.PositiveSmallIntegerField(default=5)),
                        (
                            "created_at",
                            models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                        ),
                        (
                            "state",
                            models.CharField(
                                choices=[
                                    ("active", "Active"),
                                    ("paused", "Paused"),
                                    ("stopped", "Stopped"),
                                    ("completed", "Completed"),
                                    ("cancelled", "Cancelled"),
                                    ("rolled_back", "Rolled back"),
                                ],
                                default="active",
                                max_length=12,
                            ),
                        ),
                        ("wave", models.PositiveSmallIntegerField(default=0)),
                        ("waves", models.JSONField(default=list)),
                        ("stop_reason", models.TextField(blank=True)),
                        ("waits_for", models.TextField(blank=True)),
                        ("waiting_since", models.DateTimeField(blank=True, null=True)),
                        ("lacks_observations", models.BooleanField(default=False)),
                        (
                            "release",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.PROTECT, related_name="+", to="provisioning.release"
                            ),
                        ),
                    ],
                ),
                migrations.CreateModel(
                    name="WaveMember",
                    fields=[
                        ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                        ("wave", models.PositiveSmallIntegerField()),
                        ("source", models.CharField(max_length=20, verbose_name="from")),
                        ("target", models.CharField(max_length=20, verbose_name="to")),
                        (
                            "status",
                            models.CharField(
                                choices=[
                                    ("waiting", "Waiting"),
                                    ("started", "Started"),
                                    ("observed", "Observed"),
                                    ("passed", "Passed"),
                                    ("failed", "Failed"),
                                    ("skipped", "Skipped"),
                                    ("excluded", "Excluded"),
                                ],
                                default="waiting",
                                max_length=12,
                            ),
                        ),
                        ("detail", models.TextField(blank=True)),
                        ("resumed_at", models.DateTimeField(null=True)),
                        ("suspended_since", models.DateTimeField(null=True)),
                        ("suspended_for", models.DurationField(null=True)),
                        ("known_failures", models.BigIntegerField(default=0)),
                        (
                            "created_at",
                            models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                        ),
                        (
                            "cluster",
                            models.ForeignKey(
                                on_delete=django.db.models.deletion.CASCADE, related_name="+", to="provisioning.cluster"
                            ),
                        ),
                        (
                            "maintenance",
                            models.OneToOneField(
                                null=True,
                                on_delete=django.db.models.deletion.SET_NULL,
                                related_name="member",
                                to="provisioning.pendingmaintenance",
                            ),
                        ),
                        (
                            "rehearsal",
                            models.ForeignKey(
                                null=True,
                                on_delete=django.db.models.deletion.SET_NULL,
                                related_name="+",
                                to="provisioning.operation",
                            ),
                        ),
                        (
                            "upgrade",
                            models.ForeignKey(
                                db_index=False,
                                on_delete=django.db.models.deletion.CASCADE,
                                related_name="members",
                                to="provisioning.fleetupgrade",
                            ),
                        ),
                    ],
                    options={
                        "indexes": [
                            models.Index(fields=["upgrade", "status"], name="wave_member_status"),
                            models.Index(fields=["-created_at", "-id"], name="wave_member_newest_first"),
                        ],
                        "constraints": [
                            models.UniqueConstraint(fields=("upgrade", "wave", "cluster"), name="wave_member_once")
                        ],
                    },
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
                                on_delete=django.db.models.deletion.CASCADE,
                                related_name="moves",
                                to="provisioning.cluster",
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
                ),
            ]
        ),
        run_script(__file__),
    ]
