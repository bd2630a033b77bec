"""The VAT rates that operators state."""

from decimal import Decimal

import django.core.validators
from django.db import migrations, models

from billing.migrations._access import grant


class Migration(migrations.Migration):
    dependencies = [
        ("billing", "0009_region_costs"),
    ]

    operations = [
        migrations.CreateModel(
            name="VatRate",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("country", models.CharField(max_length=2)),
                ("month", models.DateField(verbose_name="from the month of")),
                (
                    "percent",
                    models.DecimalField(
                        decimal_places=2,
                        max_digits=5,
                        validators=[
                            django.core.validators.MinValueValidator(Decimal("0")),
                            django.core.validators.MaxValueValidator(Decimal("100")),
                        ],
                    ),
                ),
            ],
            options={
                "verbose_name": "VAT rate",
                "constraints": [models.UniqueConstraint(fields=("country", "month"), name="vat_rate_once")],
            },
        ),
        grant("billing_vatrate"),
    ]
