"""Adds the columns for point-in-time recovery. Every existing cluster has it off."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("provisioning", "0023_engine_release_1_2"),
    ]

    operations = [
        migrations.AddField(
            model_name="backup",
            name="as_of",
            field=models.DateTimeField(blank=True, null=True, verbose_name="point in time"),
        ),
        migrations.AddField(
            model_name="cluster",
            name="archive_days",
            field=models.PositiveSmallIntegerField(
                db_default=0, default=0, help_text="0: no log archive.", verbose_name="days of point-in-time recovery"
            ),
        ),
        migrations.AddField(
            model_name="cluster",
            name="cleanup_due_at",
            field=models.DateTimeField(blank=True, null=True, verbose_name="next cleanup of the backup store"),
        ),
        migrations.AddField(
            model_name="cluster",
            name="cleanup_error",
            field=models.TextField(blank=True, db_default="", default="", verbose_name="last cleanup’s error"),
        ),
        migrations.AlterField(
            model_name="backup",
            name="reason",
            field=models.CharField(
                choices=[
                    ("asked_for", "Manual"),
                    ("scheduled", "Scheduled"),
                    ("before_upgrade", "Before upgrade"),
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
