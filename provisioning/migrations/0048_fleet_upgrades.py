import uuid

import django.contrib.postgres.fields
import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

from billing.migrations._access import grant


class Migration(migrations.Migration):
    dependencies = [
        ("provisioning", "0047_stored_folders"),
    ]

    operations = [
        migrations.AddField(
            model_name="region",
            name="image_check",
            field=models.TextField(blank=True, db_default="", default="", editable=False),
        ),
        migrations.AddField(
            model_name="region",
            name="unverified_releases",
            field=django.contrib.postgres.fields.ArrayField(
                base_field=models.CharField(max_length=20),
                blank=True,
                db_default=[],
                default=list,
                size=None,
            ),
        ),
        migrations.AddField(
            model_name="release",
            name="is_stopped",
            field=models.BooleanField(
                db_default=False,
                default=False,
                help_text="Set when a fleet upgrade fails. No new cluster and no upgrade gets a stopped release.",
                verbose_name="stopped",
            ),
        ),
        migrations.AddField(
            model_name="release",
            name="supported_until",
            field=models.DateField(
                blank=True,
                help_text="45 days before, a fleet upgrade to the channel’s default starts by itself.",
                null=True,
            ),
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
        grant("provisioning_fleetupgrade", "provisioning_wavemember", web=""),
    ]
