"""Find the latest removals of members, which each region's record lists."""

from django.contrib.postgres.operations import AddIndexConcurrently
from django.db import migrations, models


class Migration(migrations.Migration):
    atomic = False

    dependencies = [("tenants", "0044_automatic_growth")]
    operations = [
        AddIndexConcurrently(
            "auditevent",
            models.Index(fields=["at"], condition=models.Q(action="member.removed"), name="audit_removals"),
        ),
    ]
