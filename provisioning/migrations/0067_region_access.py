"""A region can be reserved for organizations, and organizations can be confined to regions."""

from django.contrib.postgres.fields import ArrayField
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0066_side_operations")]

    operations = [
        migrations.AddField(
            "announcement", "is_private", models.BooleanField(default=False, db_default=False, editable=False)
        ),
        *(
            migrations.AddField(
                model_name="region",
                name=name,
                field=ArrayField(models.UUIDField(), default=list, db_default=[], editable=False),
            )
            for name in ("reserved_for", "confined_organizations")
        ),
    ]
