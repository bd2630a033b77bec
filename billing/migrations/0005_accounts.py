"""Billing details, and the seller."""

import uuid
from decimal import Decimal

import django.core.validators
import django.db.models.deletion
from django.db import migrations, models

from billing.migrations._access import grant, protect


def party_details():
    return [
        ("legal_name", models.CharField(blank=True, max_length=200)),
        ("street", models.CharField(blank=True, max_length=200)),
        ("postcode", models.CharField(blank=True, max_length=20)),
        ("city", models.CharField(blank=True, max_length=100)),
        ("country", models.CharField(blank=True, max_length=2)),
        ("vat_id", models.CharField(blank=True, max_length=30, verbose_name="VAT ID")),
        ("email", models.EmailField(blank=True, max_length=254, verbose_name="e-mail address")),
    ]


class Migration(migrations.Migration):
    dependencies = [("billing", "0004_prices")]

    operations = [
        migrations.CreateModel(
            name="BillingAccount",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ("currency", models.CharField(max_length=3)),
                ("former_currencies", models.JSONField(default=dict, editable=False)),
                *party_details(),
                (
                    "reference",
                    models.CharField(blank=True, help_text="A cost centre or a purchase order.", max_length=100),
                ),
                (
                    "organization",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                    ),
                ),
            ],
            options={
                "constraints": [models.UniqueConstraint(fields=("organization",), name="billing_account_once")],
            },
        ),
        migrations.CreateModel(
            name="Seller",
            fields=[
                ("id", models.PositiveSmallIntegerField(default=1, editable=False, primary_key=True, serialize=False)),
                *party_details(),
                (
                    "tax_percent",
                    models.DecimalField(
                        blank=True,
                        decimal_places=2,
                        help_text="In percent, for buyers in the seller’s country. If empty: the standard rate in the EU, else no tax.",
                        max_digits=5,
                        null=True,
                        validators=[
                            django.core.validators.MinValueValidator(Decimal(0)),
                            django.core.validators.MaxValueValidator(Decimal(100)),
                        ],
                        verbose_name="domestic tax rate",
                    ),
                ),
                (
                    "iban",
                    models.CharField(
                        blank=True, help_text="For payment by bank transfer.", max_length=42, verbose_name="IBAN"
                    ),
                ),
                (
                    "legal_notice",
                    models.CharField(
                        blank=True,
                        help_text="Printed on every invoice, such as the trade register and the directors.",
                        max_length=300,
                    ),
                ),
            ],
            options={
                "verbose_name_plural": "seller",
                "constraints": [models.CheckConstraint(condition=models.Q(("id", 1)), name="billing_seller_once")],
            },
        ),
        # Members change their details, but not their currency.
        protect(
            "billing_billingaccount",
            web="SELECT, INSERT, UPDATE (legal_name, street, postcode, city, country, vat_id, email, reference)",
        ),
        grant("billing_seller"),
    ]
