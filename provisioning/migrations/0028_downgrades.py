"""Releases name the earlier ones that can take over their data, and a downgrade is a kind of operation."""

import django.contrib.postgres.fields
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("provisioning", "0027_engine_release_1_4"),
    ]

    operations = [
        migrations.AddField(
            model_name="release",
            name="downgrades_to",
            field=django.contrib.postgres.fields.ArrayField(
                base_field=models.CharField(max_length=20),
                blank=True,
                db_default=[],
                default=list,
                help_text="Earlier releases that can read everything this release writes, backups included.",
                size=None,
            ),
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
                    ("resize", "Resize"),
                    ("upgrade", "Upgrade"),
                    ("downgrade", "Downgrade"),
                    ("back_up", "Back up"),
                    ("restore_backup", "Restore backup"),
                    ("set_archive", "Set point-in-time recovery"),
                    ("start_new_engine", "Start new engine"),
                    ("stop_former", "Stop former engine"),
                    ("delete_former", "Delete old data"),
                ],
                max_length=16,
            ),
        ),
    ]
