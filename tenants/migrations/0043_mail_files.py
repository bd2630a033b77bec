"""Marks the mails that went without their attachment."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("tenants", "0042_returning_members")]

    operations = [
        migrations.AddField(
            "outgoingmail", "lacks_file", models.BooleanField(default=False, db_default=False, editable=False)
        ),
        # An insert reads back each column that has a default in the database.
        migrations.RunSQL("GRANT SELECT (lacks_file) ON tenants_outgoingmail TO flowplane_app", migrations.RunSQL.noop),
    ]
