"""Lets members subscribe to the mails about a cluster that needs attention."""

import uuid
from importlib import import_module

import django.db.models.deletion
from django.db import migrations, models

protect = import_module("provisioning.migrations.0002_row_level_security").protect


class Migration(migrations.Migration):
    dependencies = [
        ("provisioning", "0029_engine_release_1_4_downgrades"),
        ("tenants", "0006_alert_mails"),
    ]

    operations = [
        migrations.AddField(
            model_name="cluster",
            name="attention",
            field=models.BigIntegerField(db_default=0, default=0, editable=False),
        ),
        migrations.CreateModel(
            name="AlertSubscription",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ("mailed_attention", models.BigIntegerField(db_default=0, default=0)),
                ("mailed_at", models.DateTimeField(blank=True, null=True)),
                (
                    "cluster",
                    models.ForeignKey(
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
                    models.UniqueConstraint(fields=("cluster", "membership"), name="alert_subscription_once")
                ],
            },
        ),
        migrations.RunSQL(
            "GRANT SELECT, INSERT, UPDATE, DELETE ON provisioning_alertsubscription TO flowplane_app, flowplane_system",
            migrations.RunSQL.noop,
        ),
        migrations.RunSQL(protect("provisioning_alertsubscription"), migrations.RunSQL.noop),
    ]
