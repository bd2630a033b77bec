"""Makes announcements service notices. Existing ones stay banners, and are neither mailed nor public."""

import django.contrib.postgres.fields
import django.db.models.functions.datetime
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("provisioning", "0045_pending_maintenance"),
    ]

    operations = [
        migrations.AlterModelOptions(
            name="announcement",
            options={"verbose_name": "service notice"},
        ),
        migrations.AddField(
            model_name="announcement",
            name="changed_at",
            field=models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
        ),
        migrations.AddField(
            model_name="announcement",
            name="created_at",
            field=models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
        ),
        migrations.AddField(
            model_name="announcement",
            name="is_automatic",
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
        migrations.AddField(
            model_name="announcement",
            name="is_draft",
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
        migrations.AddField(
            model_name="announcement",
            name="kind",
            field=models.CharField(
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
        migrations.AddField(
            model_name="announcement",
            name="mailings",
            field=models.IntegerField(db_default=0, default=0, editable=False),
        ),
        migrations.AddField(
            model_name="announcement",
            name="published_at",
            field=models.DateTimeField(editable=False, null=True),
        ),
        migrations.AddField(
            model_name="announcement",
            name="queued_mailing",
            field=models.IntegerField(db_default=0, default=0, editable=False),
        ),
        migrations.AddField(
            model_name="announcement",
            name="regions",
            field=django.contrib.postgres.fields.ArrayField(
                base_field=models.CharField(max_length=32), blank=True, db_default=[], default=list, size=None
            ),
        ),
        migrations.AddField(
            model_name="announcement",
            name="starts_at",
            field=models.DateTimeField(blank=True, help_text="In UTC. Empty: when you publish it.", null=True),
        ),
        migrations.AddField(
            model_name="announcement",
            name="updates",
            field=models.JSONField(db_default=[], default=list, editable=False),
        ),
        migrations.AlterField(
            model_name="announcement",
            name="ends_at",
            field=models.DateTimeField(blank=True, help_text="In UTC. Empty: when an update ends it.", null=True),
        ),
    ]
