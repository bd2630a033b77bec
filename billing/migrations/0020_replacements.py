"""Lets a month have an invoice's replacement, and posts the payments that are older than their trigger."""

from django.db import migrations, models

_CREATE = "CREATE UNIQUE INDEX CONCURRENTLY {} ON billing_invoice {}"
_DROP = "DROP INDEX CONCURRENTLY IF EXISTS {}"
_OF_MONTH = "(organization_id, month) WHERE credits_id IS NULL"
# The trigger is already active, so this adds only what a payment's postings lack.
_POST_EARLIER = """
INSERT INTO billing_paymentposting (organization_id, payment_id, invoice_id, amount, is_move, posted_at)
SELECT organization_id, id, invoice_id, missing, false, created_at
FROM billing_payment AS payment, LATERAL (
    SELECT payment.amount * (payment.outcome = 'succeeded')::int - coalesce(sum(posting.amount), 0) AS missing
    FROM billing_paymentposting AS posting WHERE posting.payment_id = payment.id
) AS difference
WHERE missing <> 0 ORDER BY created_at
"""


def _add(constraint: models.UniqueConstraint, definition: str) -> migrations.RunSQL:
    # An interrupted attempt may have left the index, or an invalid one.
    return migrations.RunSQL(
        [_DROP.format(constraint.name), _CREATE.format(constraint.name, definition)],
        _DROP.format(constraint.name),
        state_operations=[migrations.AddConstraint("invoice", constraint)],
    )


class Migration(migrations.Migration):
    atomic = False
    dependencies = [("billing", "0019_finance")]
    exceptions = {"BACKFILL": "not atomic: the indexes are built concurrently, so no lock is held"}

    operations = [
        migrations.RunSQL(_POST_EARLIER, migrations.RunSQL.noop),
        _add(
            models.UniqueConstraint(
                fields=["organization", "month"],
                condition=models.Q(credits=None, replaces=None),
                name="invoice_first_of_month",
            ),
            f"{_OF_MONTH} AND replaces_id IS NULL",
        ),
        _add(
            models.UniqueConstraint(
                fields=["replaces"], condition=models.Q(replaces__isnull=False), name="invoice_replaced_once"
            ),
            "(replaces_id) WHERE replaces_id IS NOT NULL",
        ),
        migrations.RunSQL(
            _DROP.format("invoice_once_a_month"),
            _CREATE.format("invoice_once_a_month", _OF_MONTH),
            state_operations=[migrations.RemoveConstraint("invoice", "invoice_once_a_month")],
        ),
    ]
