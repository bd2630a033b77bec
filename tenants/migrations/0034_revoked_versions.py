"""Lets running engines be told of a new token version."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0033_labels_of_limits"),
    ]

    operations = [
        migrations.AddField(
            model_name="audience",
            name="revoked_below_version",
            field=models.IntegerField(db_default=0, default=0, editable=False),
        ),
        migrations.AddField(
            model_name="audience",
            name="version_revocation_number",
            field=models.BigIntegerField(db_default=0, default=0, editable=False),
        ),
        migrations.AddField(
            model_name="audience",
            name="oldest_running_version",
            field=models.IntegerField(editable=False, null=True),
        ),
    ]
