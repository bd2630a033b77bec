"""Price books."""

import uuid

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

from billing.migrations._access import grant


class Migration(migrations.Migration):
    dependencies = [("billing", "0003_meters")]

    operations = [
        migrations.CreateModel(
            name="PriceBook",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ("currency", models.CharField(max_length=3)),
                ("version", models.PositiveIntegerField()),
                ("valid_from", models.DateTimeField()),
                ("monthly_fee", models.PositiveBigIntegerField(default=0)),
                (
                    "plan",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="price_books", to="billing.plan"
                    ),
                ),
            ],
        ),
        migrations.CreateModel(
            name="Price",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                (
                    "meter",
                    models.CharField(
                        choices=[
                            ("running_time", "Running time"),
                            ("storage", "Storage"),
                            ("backup_storage", "Backup storage"),
                            ("instances", "Instances"),
                        ],
                        max_length=16,
                    ),
                ),
                ("size", models.CharField(blank=True, max_length=32)),
                ("above", models.PositiveBigIntegerField(default=0)),
                ("price", models.PositiveBigIntegerField()),
                ("per", models.PositiveIntegerField(default=1)),
                (
                    "book",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE, related_name="prices", to="billing.pricebook"
                    ),
                ),
            ],
        ),
        grant("billing_pricebook", "billing_price"),
    ]
