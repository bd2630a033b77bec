"""Marks the audiences and users that a suspension affects, and lets a new password delete an operator's tokens."""

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("tenants", "0014_operator_actions")]

    operations = [
        migrations.AddField(
            model_name="audience",
            name="is_suspended",
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
        migrations.AddField(
            model_name="user",
            name="suspended_organization_ids",
            field=ArrayField(models.UUIDField(), db_default=[], default=list, editable=False),
        ),
        migrations.RunSQL(
            "GRANT DELETE, SELECT (owner_id) ON tenants_operatortoken TO flowplane_app",
            "REVOKE ALL ON tenants_operatortoken FROM flowplane_app",
        ),
    ]
