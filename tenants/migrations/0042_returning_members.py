"""Lets an invitation name a returning member, and a departure the settings in clusters."""

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("tenants", "0041_service_rules")]

    operations = [
        migrations.AddField(model_name="formeraddress", name="doubted_until", field=models.DateTimeField(null=True)),
        migrations.AddField(
            model_name="invitation",
            name="is_same_person",
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
        migrations.AddField(
            model_name="departure",
            name="setting_ids",
            field=ArrayField(models.CharField(max_length=19), db_default=[], default=list),
        ),
    ]
