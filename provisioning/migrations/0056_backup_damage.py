"""Marks damaged backups, and lists retained volumes as orphans."""

from django.db import migrations, models
from django.db.models.functions import Now


class Migration(migrations.Migration):
    dependencies = [
        ("provisioning", "0055_outage_times"),
    ]

    operations = [
        migrations.AddField(
            model_name="backup",
            name="damage",
            field=models.CharField(
                blank=True,
                choices=[("incomplete", "Incomplete"), ("unreadable", "Unreadable")],
                db_default="",
                default="",
                max_length=12,
            ),
        ),
        migrations.AddField(
            model_name="backup", name="damage_found_at", field=models.DateTimeField(blank=True, null=True)
        ),
        migrations.AddField(
            model_name="backup",
            name="check_due_at",
            field=models.DateTimeField(db_default=Now(), editable=False, verbose_name="next check"),
        ),
        migrations.AlterField(
            model_name="orphan",
            name="kind",
            field=models.CharField(
                choices=[
                    ("cluster", "Cluster"),
                    ("backup", "Backup"),
                    ("loss", "Missing cluster"),
                    ("volumes", "Volumes"),
                ],
                max_length=12,
            ),
        ),
    ]
