"""Accounts, disputes, reversals and Checkout. The clock process fills in the accounts of existing rows."""

from django.db import migrations, models

WEB_COLUMNS = "UPDATE (customer_id, account, livemode, checkout_id, checkout_invoice) ON billing_payer"
# A signed event about a refund or dispute reaches the one charge that it names.
ACCESS = f"""
    GRANT {WEB_COLUMNS} TO flowplane_app;
    CREATE POLICY billing_payment_event_read ON billing_payment FOR SELECT TO flowplane_app
        USING (provider_id = NULLIF(current_setting('flowplane.presented', true), ''));
"""
NO_ACCESS = f"REVOKE {WEB_COLUMNS} FROM flowplane_app; DROP POLICY billing_payment_event_read ON billing_payment;"


class Migration(migrations.Migration):
    dependencies = [
        ("billing", "0013_held_drafts"),
    ]

    operations = [
        migrations.AddField(
            model_name="payer",
            name="account",
            field=models.CharField(
                blank=True, db_default="", default="", max_length=255, verbose_name="account at Stripe"
            ),
        ),
        migrations.AddField(
            model_name="payer",
            name="card_changed_at",
            field=models.DateTimeField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="payer",
            name="checkout_id",
            field=models.CharField(blank=True, db_default="", default="", max_length=255),
        ),
        migrations.AddField(
            model_name="payer",
            name="checkout_invoice",
            field=models.UUIDField(blank=True, null=True),
        ),
        migrations.AddField(
            model_name="payer",
            name="is_card_refused",
            field=models.BooleanField(db_default=False, default=False, verbose_name="card must not be retried"),
        ),
        migrations.AddField(
            model_name="payer",
            name="is_elsewhere",
            field=models.BooleanField(db_default=False, default=False),
        ),
        migrations.AddField(
            model_name="payer",
            name="livemode",
            field=models.BooleanField(blank=True, null=True, verbose_name="live mode"),
        ),
        migrations.AddField(
            model_name="payment",
            name="account",
            field=models.CharField(
                blank=True, db_default="", default="", max_length=255, verbose_name="account at Stripe"
            ),
        ),
        migrations.AddField(
            model_name="payment",
            name="dispute_status",
            field=models.CharField(
                blank=True,
                choices=[("open", "Open"), ("won", "Won"), ("lost", "Lost")],
                db_default="",
                default="",
                max_length=8,
            ),
        ),
        migrations.AddField(
            model_name="payment",
            name="livemode",
            field=models.BooleanField(blank=True, null=True, verbose_name="live mode"),
        ),
        migrations.AddField(
            model_name="payment",
            name="reverses",
            field=models.UUIDField(blank=True, null=True),
        ),
        migrations.RunSQL(ACCESS, NO_ACCESS),
    ]
