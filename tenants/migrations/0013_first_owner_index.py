"""Find the organizations that an account has handed over."""

from django.contrib.postgres.operations import AddIndexConcurrently
from django.db import migrations, models


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("tenants", "0012_free_organizations")]
    operations = [
        AddIndexConcurrently(
            model_name="organization", index=models.Index(fields=["first_owner_id"], name="organization_first_owner")
        ),
    ]
