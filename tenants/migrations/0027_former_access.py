"""Remembers a former member's access, and a login's previous refresh token."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("tenants", "0026_scim")]

    operations = [
        migrations.AddField("formermember", "role", models.CharField(max_length=16, default="", db_default="")),
        migrations.AddField("formermember", "was_limited", models.BooleanField(default=False, db_default=False)),
        migrations.AddField(
            "login", "previous_digest", models.CharField(max_length=64, blank=True, default="", db_default="")
        ),
    ]
