"""Records where a region's settings select no machine, and when changed settings retry its stalled clusters."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0080_tried_settings")]

    operations = [
        migrations.AddField(
            model_name="cluster",
            name="lacking_zone",
            field=models.TextField(db_default="", default="", editable=False),
        ),
        migrations.AddField(
            model_name="region",
            name="settings_checked_for_zones",
            field=models.CharField(db_default="", default="", editable=False, max_length=16),
        ),
        migrations.AddField(
            model_name="region",
            name="lacks_zones",
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
        migrations.AddField(
            model_name="region",
            name="full_settings_digest",
            field=models.CharField(db_default="", default="", editable=False, max_length=16),
        ),
        migrations.AddField(
            model_name="region",
            name="retry_stalled_at",
            field=models.DateTimeField(blank=True, editable=False, null=True),
        ),
    ]
