"""Held drafts, checks of VAT IDs, and exchange rates."""

import django.contrib.postgres.fields
from django.db import migrations, models

from billing.migrations._access import grant


class Migration(migrations.Migration):
    dependencies = [
        ("billing", "0012_resource_tags"),
    ]

    operations = [
        migrations.AddField(
            model_name="billingaccount",
            name="checked_vat_id",
            field=models.CharField(db_default="", default="", editable=False, max_length=30),
        ),
        migrations.AddField(
            model_name="billingaccount",
            name="vat_confirmed_through",
            field=models.DateField(editable=False, null=True),
        ),
        migrations.AddField(
            model_name="billingaccount",
            name="vat_error",
            field=models.TextField(db_default="", default="", editable=False),
        ),
        migrations.AddField(
            model_name="billingaccount",
            name="vat_evidence",
            field=models.JSONField(db_default={}, default=dict, editable=False),
        ),
        migrations.AddField(
            model_name="billingaccount",
            name="vat_retry_at",
            field=models.DateTimeField(editable=False, null=True),
        ),
        migrations.AddField(
            model_name="billingaccount",
            name="vat_status",
            field=models.CharField(db_default="unconfirmed", default="unconfirmed", editable=False, max_length=12),
        ),
        migrations.AddField(
            model_name="invoice",
            name="conversion",
            field=models.JSONField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="invoice",
            name="details_due_at",
            field=models.DateTimeField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="invoice",
            name="hold_reasons",
            field=django.contrib.postgres.fields.ArrayField(
                base_field=models.CharField(max_length=24), blank=True, db_default=[], default=list, size=None
            ),
        ),
        migrations.AddField(
            model_name="invoice",
            name="mailed_reasons",
            field=django.contrib.postgres.fields.ArrayField(
                base_field=models.CharField(max_length=24), blank=True, db_default=[], default=list, size=None
            ),
        ),
        migrations.AddField(
            model_name="invoice",
            name="vat_evidence",
            field=models.JSONField(blank=True, null=True),
        ),
        migrations.CreateModel(
            name="ExchangeRate",
            fields=[
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("day", models.DateField(help_text="An invoice takes the last rate within the month of its usage.")),
                ("base", models.CharField(max_length=3)),
                ("quote", models.CharField(max_length=3)),
                ("rate", models.DecimalField(decimal_places=10, max_digits=18)),
            ],
            options={
                "constraints": [
                    models.UniqueConstraint(fields=("day", "base", "quote"), name="exchange_rate_once"),
                    models.CheckConstraint(condition=models.Q(("rate__gt", 0)), name="exchange_rate_positive"),
                ],
            },
        ),
        grant("billing_exchangerate", web=""),
    ]
