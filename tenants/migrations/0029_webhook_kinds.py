"""Lets an organization's webhook write for Slack, Teams or PagerDuty, and have secret headers."""

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("tenants", "0028_held_drafts")]

    operations = [
        migrations.AddField(
            model_name="webhook",
            name="kind",
            field=models.CharField(db_default="webhook", default="webhook", max_length=20),
        ),
        migrations.AddField(model_name="webhook", name="routing_key_sealed", field=models.BinaryField(null=True)),
        migrations.AddField(model_name="webhook", name="series", field=models.UUIDField(null=True)),
        migrations.AddField(
            model_name="webhook", name="is_retired", field=models.BooleanField(db_default=False, default=False)
        ),
        migrations.AddField(model_name="webhook", name="headers_sealed", field=models.BinaryField(null=True)),
        migrations.AddField(model_name="webhook", name="header_names", field=ArrayField(models.TextField(), null=True)),
    ]
