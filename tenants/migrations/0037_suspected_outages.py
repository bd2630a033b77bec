"""Lets several refusals of mail be recognized as one outage."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("tenants", "0036_earlier_renames")]

    operations = [migrations.AddField("outgoingmail", "suspected_at", models.DateTimeField(null=True, editable=False))]
