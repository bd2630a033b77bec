"""Payments."""

import uuid

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

from billing.migrations._access import grant, protect

# An event has no organization. Once its signature is checked, it reaches the one payer that it names.
PRESENTED = "customer_id = NULLIF(current_setting('flowplane.presented', true), '')"
EVENT_POLICIES = f"""
    CREATE POLICY billing_payer_event_read ON billing_payer FOR SELECT TO flowplane_app USING ({PRESENTED});
    CREATE POLICY billing_payer_event_write ON billing_payer FOR UPDATE TO flowplane_app USING ({PRESENTED});
"""


class Migration(migrations.Migration):
    dependencies = [("billing", "0006_invoices")]

    operations = [
        migrations.CreateModel(
            name="ProviderEvent",
            fields=[
                ("id", models.CharField(max_length=255, primary_key=True, serialize=False)),
                (
                    "received_at",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), db_index=True),
                ),
            ],
        ),
        migrations.CreateModel(
            name="Payer",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ("customer_id", models.CharField(max_length=255, unique=True, verbose_name="ID at Stripe")),
                ("card_id", models.CharField(blank=True, max_length=255)),
                ("card_label", models.CharField(blank=True, max_length=100, verbose_name="card")),
                ("requested_at", models.DateTimeField(blank=True, null=True)),
                (
                    "due_at",
                    models.DateTimeField(
                        db_default=django.db.models.functions.datetime.Now(), db_index=True, verbose_name="next check"
                    ),
                ),
                ("last_error", models.CharField(blank=True, max_length=200)),
                (
                    "organization",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                    ),
                ),
            ],
            options={
                "constraints": [models.UniqueConstraint(fields=("organization",), name="billing_payer_once")],
            },
        ),
        migrations.CreateModel(
            name="Payment",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                (
                    "method",
                    models.CharField(
                        choices=[
                            ("allocation", "Allocation"),
                            ("card", "Card"),
                            ("bank_transfer", "Bank transfer"),
                            ("write_off", "Write off"),
                        ],
                        max_length=16,
                    ),
                ),
                (
                    "outcome",
                    models.CharField(
                        choices=[("pending", "Pending"), ("succeeded", "Succeeded"), ("failed", "Failed")],
                        default="succeeded",
                        max_length=12,
                    ),
                ),
                ("amount", models.BigIntegerField()),
                ("reference", models.CharField(blank=True, max_length=100)),
                ("provider_id", models.CharField(blank=True, max_length=255, verbose_name="ID at Stripe")),
                ("failure_code", models.CharField(blank=True, max_length=64)),
                (
                    "created_at",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                ),
                (
                    "invoice",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="payments", to="billing.invoice"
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
                "constraints": [
                    models.UniqueConstraint(
                        condition=models.Q(("provider_id", ""), _negated=True),
                        fields=("provider_id",),
                        name="billing_payment_once",
                    )
                ],
            },
        ),
        migrations.CreateModel(
            name="Receivable",
            fields=[
                (
                    "invoice",
                    models.OneToOneField(
                        on_delete=django.db.models.deletion.PROTECT,
                        primary_key=True,
                        related_name="receivable",
                        serialize=False,
                        to="billing.invoice",
                    ),
                ),
                ("check_at", models.DateTimeField(blank=True, null=True)),
                ("warned_at", models.DateTimeField(blank=True, null=True)),
                ("restricted_from", models.DateTimeField(blank=True, null=True, verbose_name="no new clusters from")),
                (
                    "organization",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                    ),
                ),
            ],
            options={
                "indexes": [
                    models.Index(
                        condition=models.Q(("check_at__isnull", False)),
                        fields=["check_at"],
                        name="billing_receivable_check",
                    ),
                    models.Index(
                        condition=models.Q(("warned_at__isnull", False)),
                        fields=["organization"],
                        name="billing_receivable_warned",
                    ),
                ],
            },
        ),
        protect("billing_payment", "billing_receivable"),
        protect("billing_payer", web="SELECT, INSERT, UPDATE (requested_at, due_at)"),
        migrations.RunSQL(EVENT_POLICIES, migrations.RunSQL.noop),
        grant("billing_providerevent", web="SELECT, INSERT"),
    ]
