"""Adds operators' suspensions and restarts of clusters."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("provisioning", "0041_clusters_grow"),
    ]

    operations = [
        migrations.AddField(
            model_name="cluster",
            name="is_organization_suspended",
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
        migrations.AddField(
            model_name="cluster",
            name="requested_restarts",
            field=models.PositiveIntegerField(db_default=0, default=0, editable=False),
        ),
        migrations.AddField(
            model_name="cluster",
            name="resumes_when_lifted",
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
        migrations.AddField(
            model_name="cluster",
            name="suspension_reason",
            field=models.CharField(db_default="", default="", editable=False, max_length=500),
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
                    ("start_new_engine", "Start new engine"),
                    ("stop_former", "Stop former engine"),
                    ("delete_former", "Delete old data"),
                ],
                max_length=16,
            ),
        ),
    ]
