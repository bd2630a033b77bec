"""A mail about a budget that a new currency has switched off."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0047_settled_clusters"),
    ]

    operations = [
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
                    ("budget_outdated", "Budget Outdated"),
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
                    ("cluster_grown", "Cluster Grown"),
                    ("growth_blocked", "Growth Blocked"),
                ],
                max_length=24,
            ),
        ),
    ]
