"""Each drafted month keeps its standard VAT rates."""

from django.db import migrations, models

from billing.pricing.tax import list_standard_rates


class Migration(migrations.Migration):
    dependencies = [("billing", "0015_agreed_prices")]

    operations = [
        # Two steps, because today's rates may not be those of the earlier months.
        migrations.AddField("draftprogress", "standard_rates", models.JSONField(null=True)),
        migrations.AlterField(
            "draftprogress", "standard_rates", models.JSONField(default=list_standard_rates, null=True)
        ),
    ]
