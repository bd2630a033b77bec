"""Adds what finance departments need: terms of payment, further addresses, discounts, replacements and postings."""

from django.contrib.postgres.fields import ArrayField
from django.core.validators import MaxValueValidator
from django.db import migrations, models

from billing.migrations._access import protect

_POST_PAYMENTS = """
CREATE FUNCTION billing_post_payment() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO billing_paymentposting (organization_id, payment_id, invoice_id, amount, is_move, posted_at)
    SELECT NEW.organization_id, NEW.id, invoice_id, sum(amount), coalesce(OLD.invoice_id <> NEW.invoice_id, false),
        greatest(NEW.created_at, statement_timestamp())
    FROM (VALUES (OLD.invoice_id, -OLD.amount, OLD.outcome), (NEW.invoice_id, NEW.amount, NEW.outcome))
        AS sides (invoice_id, amount, outcome)
    WHERE outcome = 'succeeded'
    GROUP BY invoice_id HAVING sum(amount) <> 0 ORDER BY invoice_id = NEW.invoice_id;
    RETURN NULL;
END $$;
CREATE TRIGGER post_payment AFTER INSERT OR UPDATE ON billing_payment
    FOR EACH ROW EXECUTE FUNCTION billing_post_payment();
"""


class Migration(migrations.Migration):
    dependencies = [("billing", "0018_labels_of_limits")]

    operations = [
        migrations.AddField(
            "billingaccount",
            "cc_emails",
            ArrayField(
                models.EmailField(), default=list, db_default=[], blank=True, verbose_name="further e-mail addresses"
            ),
        ),
        migrations.RunSQL(
            "GRANT UPDATE (cc_emails) ON billing_billingaccount TO flowplane_app", migrations.RunSQL.noop
        ),
        migrations.AddField(
            "billingaccount",
            "due_days",
            models.PositiveSmallIntegerField(
                "days to pay",
                null=True,
                blank=True,
                validators=[MaxValueValidator(365)],
                help_text="Applies to invoices that become final from now on. Empty: the installation’s term.",
            ),
        ),
        migrations.AddField(
            "pricebook", "inherits_prices", models.BooleanField(default=False, db_default=False, editable=False)
        ),
        migrations.AddField(
            "invoice",
            "replaces",
            models.ForeignKey(
                "billing.invoice",
                null=True,
                editable=False,
                on_delete=models.DO_NOTHING,
                db_constraint=False,
                db_index=False,
                related_name="replacements",
            ),
        ),
        migrations.AddField("invoice", "prepaid", models.BigIntegerField(default=0, db_default=0)),
        migrations.CreateModel(
            "PaymentPosting",
            [
                ("id", models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name="ID")),
                ("organization", models.ForeignKey("tenants.organization", on_delete=models.PROTECT, related_name="+")),
                ("payment", models.ForeignKey("billing.payment", on_delete=models.CASCADE, related_name="+")),
                ("invoice", models.ForeignKey("billing.invoice", on_delete=models.DO_NOTHING, related_name="+")),
                ("amount", models.BigIntegerField()),
                ("is_move", models.BooleanField()),
                ("posted_at", models.DateTimeField(db_index=True)),
            ],
        ),
        protect("billing_paymentposting"),
        migrations.RunSQL(_POST_PAYMENTS, "DROP FUNCTION billing_post_payment CASCADE"),
    ]
