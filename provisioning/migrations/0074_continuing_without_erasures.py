"""Stores that an operator lets a cell continue although it cannot learn what was erased."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0073_sleep_when_unused")]

    operations = [
        migrations.AddField(
            "cluster",
            "continues_without_erasures",
            models.BooleanField(db_default=False, default=False, editable=False),
        ),
    ]
