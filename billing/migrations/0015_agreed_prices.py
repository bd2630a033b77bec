"""Prices that an organization has agreed to."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("billing", "0014_follow_payments")]

    operations = [
        migrations.AddField(
            model_name="pricebook",
            name="is_agreed",
            field=models.BooleanField(
                db_default=False,
                default=False,
                help_text="Higher prices then need no notice.",
                verbose_name="agreed with the organization",
            ),
        ),
    ]
