"""Lets members subscribe to the mails about their tasks."""

import uuid
from importlib import import_module

import django.db.models.deletion
from django.db import migrations, models
from django.db.models.functions import Now

protect = import_module("provisioning.migrations.0002_row_level_security").protect


class Migration(migrations.Migration):
    dependencies = [
        ("provisioning", "0058_failing_since"),
        ("tenants", "0032_task_mails"),
    ]

    operations = [
        migrations.CreateModel(
            name="TaskSubscription",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ("counter", models.BigIntegerField(db_default=0, default=0)),
                ("check_at", models.DateTimeField(db_default=Now(), db_index=True)),
                ("mailed_counter", models.BigIntegerField(db_default=0, default=0)),
                ("mailed_at", models.DateTimeField(blank=True, null=True)),
                (
                    "cluster",
                    models.ForeignKey(
                        db_constraint=False,
                        db_index=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="+",
                        to="provisioning.cluster",
                    ),
                ),
                (
                    "membership",
                    models.ForeignKey(
                        db_constraint=False,
                        on_delete=django.db.models.deletion.CASCADE,
                        related_name="+",
                        to="tenants.membership",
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
                    models.UniqueConstraint(fields=("cluster", "membership"), name="task_subscription_once")
                ],
            },
        ),
        migrations.RunSQL(
            "GRANT SELECT, INSERT, UPDATE, DELETE ON provisioning_tasksubscription TO flowplane_app, flowplane_system",
            migrations.RunSQL.noop,
        ),
        migrations.RunSQL(protect("provisioning_tasksubscription"), migrations.RunSQL.noop),
    ]
