"""Lets an organization's webhook write for Slack, Teams or PagerDuty."""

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
    ]
