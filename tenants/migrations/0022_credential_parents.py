"""An API credential knows the one that created it."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("tenants", "0021_limits")]

    operations = [
        migrations.AddField("credential", "parent_id", models.UUIDField(null=True, blank=True, editable=False))
    ]
