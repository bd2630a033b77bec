"""Invoices."""

import uuid

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

from billing.migrations._access import protect


class Migration(migrations.Migration):
    dependencies = [("billing", "0005_accounts")]

    operations = [
        migrations.CreateModel(
            name="Invoice",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                (
                    "kind",
                    models.CharField(choices=[("invoice", "Invoice"), ("credit_note", "Credit note")], max_length=12),
                ),
                ("month", models.DateField()),
                ("review_until", models.DateTimeField()),
                ("number", models.CharField(blank=True, max_length=32)),
                ("issued_on", models.DateField(blank=True, null=True)),
                ("due_on", models.DateField(blank=True, null=True)),
                ("seller", models.JSONField()),
                ("buyer", models.JSONField()),
                ("currency", models.CharField(max_length=3)),
                (
                    "tax_category",
                    models.CharField(
                        choices=[("S", "Standard"), ("AE", "Reverse charge"), ("O", "Out of scope")], max_length=2
                    ),
                ),
                ("tax_percent", models.DecimalField(decimal_places=2, max_digits=5)),
                ("net", models.BigIntegerField()),
                ("tax", models.BigIntegerField()),
                (
                    "credits",
                    models.ForeignKey(
                        blank=True,
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="credit_notes",
                        to="billing.invoice",
                    ),
                ),
                (
                    "organization",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                    ),
                ),
            ],
            options={
                "abstract": False,
            },
        ),
        migrations.CreateModel(
            name="InvoiceLine",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("position", models.PositiveSmallIntegerField()),
                (
                    "kind",
                    models.CharField(
                        choices=[
                            ("fee", "Fee"),
                            ("usage", "Usage"),
                            ("discount", "Discount"),
                            ("commitment", "Commitment"),
                            ("coupon", "Coupon"),
                            ("trial", "Trial"),
                            ("adjustment", "Adjustment"),
                        ],
                        max_length=12,
                    ),
                ),
                ("description", models.CharField(max_length=200)),
                ("since", models.DateTimeField()),
                ("until", models.DateTimeField()),
                ("price_book", models.CharField(blank=True, max_length=100)),
                (
                    "meter",
                    models.CharField(
                        blank=True,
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
                ("quantity", models.BigIntegerField(default=0)),
                ("above", models.BigIntegerField(default=0)),
                ("price", models.BigIntegerField(default=0)),
                ("per", models.PositiveIntegerField(default=1)),
                ("amount", models.BigIntegerField()),
                ("shares", models.JSONField(default=list)),
                (
                    "invoice",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE, related_name="lines", to="billing.invoice"
                    ),
                ),
                (
                    "organization",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                    ),
                ),
            ],
            options={
                "ordering": ["position"],
            },
        ),
        protect("billing_invoice", "billing_invoiceline"),
    ]
