"""Adds the terms that a user has accepted, and the mails about debts and unused clusters."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0040_lost_addresses"),
    ]

    operations = [
        migrations.AddField(
            model_name="user",
            name="terms_accepted_at",
            field=models.DateTimeField(editable=False, null=True),
        ),
        migrations.AddField(
            model_name="user",
            name="terms_version",
            field=models.CharField(db_default="", default="", editable=False, max_length=40),
        ),
        migrations.AlterField(
            model_name="outgoingmail",
            name="kind",
            field=models.CharField(
                choices=[
                    ("confirm_address", "Confirm Address"),
                    ("already_registered", "Already Registered"),
                    ("reset_password", "Reset Password"),
                    ("unknown_account", "Unknown Account"),
                    ("invitation", "Invitation"),
                    ("security_notice", "Security Notice"),
                    ("needs_attention", "Needs Attention"),
                    ("well_again", "Well Again"),
                    ("tasks_waiting", "Tasks Waiting"),
                    ("maintenance", "Maintenance"),
                    ("budget_threshold", "Budget Threshold"),
                    ("drafts_held", "Drafts Held"),
                    ("invoice_held", "Invoice Held"),
                    ("invoice_issued", "Invoice Issued"),
                    ("invoice_overdue", "Invoice Overdue"),
                    ("prices_raised", "Prices Raised"),
                    ("service_notice", "Service Notice"),
                    ("charge_failed", "Charge Failed"),
                    ("operator_action", "Operator Action"),
                    ("closure", "Closure"),
                    ("address_changed", "Address Changed"),
                    ("departure", "Departure"),
                    ("debt_notice", "Debt Notice"),
                    ("debt_settled", "Debt Settled"),
                    ("unused_cluster", "Unused Cluster"),
                ],
                max_length=24,
            ),
        ),
    ]
