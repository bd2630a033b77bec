"""Invoices."""

import uuid

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

from billing.migrations._access import grant, protect

_REFUSE_CHANGES = """
CREATE FUNCTION billing_refuse_final_invoice() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    RAISE integrity_constraint_violation USING MESSAGE = OLD.number || ' is final. Issue a credit note instead.';
END $$;
CREATE TRIGGER billing_invoice_final BEFORE UPDATE OR DELETE ON billing_invoice
    FOR EACH ROW WHEN (OLD.number <> '') EXECUTE FUNCTION billing_refuse_final_invoice();

CREATE FUNCTION billing_refuse_final_line() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF (SELECT number FROM billing_invoice WHERE id = NEW.invoice_id) <> ''
        OR (TG_OP <> 'INSERT' AND (SELECT number FROM billing_invoice WHERE id = OLD.invoice_id) <> '') THEN
        RAISE integrity_constraint_violation USING MESSAGE = 'This invoice is final. Issue a credit note instead.';
    END IF;
    RETURN coalesce(NEW, OLD);
END $$;
CREATE TRIGGER billing_invoiceline_final BEFORE INSERT OR UPDATE OR DELETE ON billing_invoiceline
    FOR EACH ROW EXECUTE FUNCTION billing_refuse_final_line();
"""
_ALLOW_CHANGES = "DROP FUNCTION billing_refuse_final_invoice, billing_refuse_final_line CASCADE"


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
                ("created_at", models.DateTimeField()),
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
                "constraints": [
                    models.UniqueConstraint(
                        fields=["organization", "month"], condition=models.Q(credits=None), name="invoice_once_a_month"
                    ),
                    models.UniqueConstraint(
                        fields=["number"], condition=~models.Q(number=""), name="invoice_number_once"
                    ),
                    models.CheckConstraint(condition=models.Q(net__gte=0, tax__gte=0), name="invoice_not_negative"),
                ],
                "indexes": [
                    models.Index(
                        models.F("month"),
                        models.F("organization"),
                        condition=models.Q(number=""),
                        name="invoice_drafts",
                    )
                ],
            },
        ),
        migrations.CreateModel(
            name="Adjustment",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ("month", models.DateField(verbose_name="first month")),
                ("currency", models.CharField(max_length=3)),
                ("amount", models.BigIntegerField()),
                ("reason", models.CharField(max_length=150)),
                (
                    "created_at",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                ),
                (
                    "organization",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                    ),
                ),
            ],
            options={"abstract": False},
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
                ("price_book", models.CharField(blank=True, max_length=200)),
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
                    "adjustment",
                    models.ForeignKey(
                        blank=True,
                        null=True,
                        on_delete=django.db.models.deletion.PROTECT,
                        related_name="lines",
                        to="billing.adjustment",
                    ),
                ),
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
        migrations.CreateModel(
            name="DraftProgress",
            fields=[
                ("month", models.DateField(primary_key=True, serialize=False)),
                ("drafted_through", models.UUIDField(default=uuid.UUID(int=0))),
                ("is_finished", models.BooleanField(default=False)),
            ],
        ),
        migrations.CreateModel(
            name="NumberSeries",
            fields=[
                (
                    "kind",
                    models.CharField(
                        choices=[("invoice", "Invoice"), ("credit_note", "Credit note")],
                        max_length=12,
                        primary_key=True,
                        serialize=False,
                    ),
                ),
                ("last", models.PositiveIntegerField(default=0)),
                ("is_held", models.BooleanField(default=False)),
            ],
            options={"verbose_name_plural": "number series"},
        ),
        migrations.CreateModel(
            name="UnannouncedInvoice",
            fields=[
                (
                    "invoice",
                    models.OneToOneField(
                        on_delete=django.db.models.deletion.CASCADE,
                        primary_key=True,
                        related_name="+",
                        serialize=False,
                        to="billing.invoice",
                    ),
                ),
            ],
        ),
        protect("billing_invoice", "billing_invoiceline", "billing_adjustment"),
        grant("billing_draftprogress"),
        grant("billing_numberseries", "billing_unannouncedinvoice", web=""),
        migrations.RunSQL(_REFUSE_CHANGES, _ALLOW_CHANGES),
    ]
