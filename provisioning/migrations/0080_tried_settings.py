"""Records each region's settings for its nodes, and whether a cluster has served with them."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0079_edge_refused_at")]

    operations = [
        migrations.AddField(
            model_name="region",
            name="settings_digest",
            field=models.CharField(db_default="", default="", editable=False, max_length=16),
        ),
        migrations.AddField(
            model_name="region",
            name="settings_changed_at",
            field=models.DateTimeField(blank=True, editable=False, null=True),
        ),
        migrations.AddField(
            model_name="region",
            name="settings_steps_left",
            field=models.SmallIntegerField(db_default=0, default=0, editable=False),
        ),
        migrations.AddField(
            model_name="region",
            name="tried_settings",
            field=models.CharField(db_default="", default="", editable=False, max_length=16),
        ),
        migrations.AddField(
            model_name="region",
            name="settings_tried_by_replicas",
            field=models.CharField(db_default="", default="", editable=False, max_length=16),
        ),
    ]
