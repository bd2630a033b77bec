"""Adds operators' roles and tokens, suspensions and support access. Existing operators get all roles."""

import uuid

import django.contrib.postgres.fields
import django.db.models.deletion
import django.db.models.functions.datetime
from django.conf import settings
from django.db import migrations, models

import tenants.models


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0013_first_owner_index"),
    ]

    operations = [
        migrations.AddField(
            model_name="organization",
            name="support_sees_variables",
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
        migrations.AddField(
            model_name="organization",
            name="support_until",
            field=models.DateTimeField(editable=False, null=True, verbose_name="support access until"),
        ),
        migrations.AddField(
            model_name="organization",
            name="suspension_reason",
            field=models.CharField(db_default="", default="", editable=False, max_length=500),
        ),
        migrations.AddField(
            model_name="user",
            name="operator_roles",
            field=django.contrib.postgres.fields.ArrayField(
                base_field=models.CharField(max_length=16),
                blank=True,
                db_default=["support", "fleet", "billing"],
                default=tenants.models.all_operator_roles,
                size=None,
            ),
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
                    ("budget_threshold", "Budget Threshold"),
                    ("invoice_issued", "Invoice Issued"),
                    ("invoice_overdue", "Invoice Overdue"),
                    ("prices_raised", "Prices Raised"),
                    ("charge_failed", "Charge Failed"),
                    ("operator_action", "Operator Action"),
                ],
                max_length=24,
            ),
        ),
        migrations.CreateModel(
            name="OperatorToken",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ("name", models.CharField(max_length=50)),
                (
                    "roles",
                    django.contrib.postgres.fields.ArrayField(base_field=models.CharField(max_length=16), size=None),
                ),
                ("digest", models.CharField(max_length=64, unique=True)),
                (
                    "created_at",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                ),
                ("expires_at", models.DateTimeField()),
                ("last_used_at", models.DateTimeField(blank=True, null=True)),
                (
                    "owner",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE, related_name="+", to=settings.AUTH_USER_MODEL
                    ),
                ),
            ],
        ),
        migrations.RunSQL("REVOKE ALL ON tenants_operatortoken FROM flowplane_app", migrations.RunSQL.noop),
    ]
