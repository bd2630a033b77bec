"""Rename one field and label another, in Python only. The column keeps its name for the previous release."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("tenants", "0004_refused_mail_and_shared_limits")]

    operations = [
        migrations.SeparateDatabaseAndState(
            state_operations=[
                migrations.RenameField("audience", "epoch", "token_version"),
                migrations.AlterField(
                    model_name="audience",
                    name="token_version",
                    field=models.PositiveIntegerField(db_column="epoch", default=1),
                ),
                migrations.AlterField(
                    model_name="user",
                    name="is_staff",
                    field=models.BooleanField(default=False, verbose_name="operator"),
                ),
            ]
        ),
    ]
