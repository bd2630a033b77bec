"""Rewords the labels of limits on the operator site. No column changes."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0032_task_mails"),
    ]

    operations = [
        migrations.AlterField(
            model_name="user",
            name="max_free_organizations",
            field=models.PositiveIntegerField(
                "limit of free organizations", null=True, blank=True, help_text="Empty: the installation’s limit."
            ),
        ),
    ]
