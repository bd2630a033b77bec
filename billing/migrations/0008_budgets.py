"""Budgets."""

import uuid

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

from billing.migrations._access import protect


class Migration(migrations.Migration):
    dependencies = [("billing", "0007_payments")]

    operations = [
        migrations.CreateModel(
            name="Budget",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ("amount", models.PositiveBigIntegerField()),
                ("currency", models.CharField(max_length=3)),
                ("night_starts", models.TimeField()),
                ("night_ends", models.TimeField()),
                ("time_zone", models.CharField(max_length=64)),
                ("revision", models.UUIDField(default=uuid.uuid4)),
                ("armed_at", models.DateTimeField(blank=True, null=True)),
                ("due_at", models.DateTimeField(db_default=django.db.models.functions.datetime.Now())),
                ("evaluated_at", models.DateTimeField(blank=True, null=True)),
                ("spent", models.BigIntegerField(default=0)),
                ("forecast", models.BigIntegerField(default=0)),
                (
                    "organization",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                    ),
                ),
            ],
        ),
        migrations.CreateModel(
            name="BudgetThreshold",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ("basis", models.CharField(choices=[("spent", "Spent"), ("forecast", "Forecast")], max_length=8)),
                ("percent", models.PositiveSmallIntegerField()),
                (
                    "action",
                    models.CharField(
                        choices=[
                            ("tell", "Tell"),
                            ("ask", "Ask"),
                            ("suspend_at_night", "Suspend at night"),
                            ("suspend", "Suspend"),
                        ],
                        max_length=16,
                    ),
                ),
                ("fired_at", models.DateTimeField(blank=True, null=True)),
                ("answered_at", models.DateTimeField(blank=True, null=True)),
                (
                    "budget",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE, related_name="thresholds", to="billing.budget"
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
                "ordering": ["percent", "basis", "action"],
            },
        ),
        migrations.AddIndex(
            model_name="budget",
            index=models.Index(fields=["due_at"], name="budget_due"),
        ),
        migrations.AddConstraint(
            model_name="budget",
            constraint=models.UniqueConstraint(fields=("organization",), name="budget_once"),
        ),
        protect("billing_budget", "billing_budgetthreshold", web="SELECT, INSERT, UPDATE, DELETE"),
    ]
