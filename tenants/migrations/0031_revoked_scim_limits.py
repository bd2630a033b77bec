"""Keeps the limits for new members when the only SCIM token is revoked."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("tenants", "0030_limits_of_new_members")]

    operations = [
        migrations.AddField("organization", "revoked_scim_limits", models.JSONField(editable=False, null=True)),
    ]
