"""Adds the cases against unpaid debts and unused clusters."""

import datetime
import uuid

import django.db.models.deletion
import django.db.models.functions.datetime
from django.db import migrations, models

from billing.migrations._access import grant, protect

# The web role sees only its own organization's cases, and learns no more than this about the others.
OWNER_HAS_DEBT = """
CREATE FUNCTION provisioning_owner_has_debt(asking uuid) RETURNS boolean
LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, public AS $$
    SELECT EXISTS (
        SELECT FROM provisioning_sanctioncase AS debt
        JOIN tenants_membership AS member ON member.user_id = debt.owner_id AND member.role = 'owner'
        WHERE member.organization_id = asking AND debt.organization_id <> asking
    )
$$;
"""


class Migration(migrations.Migration):
    dependencies = [
        ("provisioning", "0068_cluster_keys"),
        ("tenants", "0041_service_rules"),
    ]

    operations = [
        migrations.CreateModel(
            name="ClusterUse",
            fields=[
                (
                    "cluster",
                    models.OneToOneField(
                        db_constraint=False,
                        on_delete=django.db.models.deletion.DO_NOTHING,
                        primary_key=True,
                        related_name="use",
                        serialize=False,
                        to="provisioning.cluster",
                    ),
                ),
                ("used_at", models.DateTimeField(db_default=django.db.models.functions.datetime.Now())),
                ("checked_at", models.DateTimeField(db_default=django.db.models.functions.datetime.Now())),
                ("has_work", models.BooleanField(default=False)),
                ("issued_keys", models.BigIntegerField(null=True)),
            ],
        ),
        migrations.CreateModel(
            name="SanctionCase",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ("owner_id", models.UUIDField(db_index=True, null=True)),
                (
                    "stage",
                    models.CharField(
                        choices=[
                            ("announced", "First notice"),
                            ("warned", "Second notice"),
                            ("suspended", "Suspended"),
                            ("last_notice", "Deletion announced"),
                            ("deleted", "Deleted, backups kept"),
                            ("closing", "Closure announced"),
                            ("closed", "Closed"),
                        ],
                        default="announced",
                        max_length=12,
                    ),
                ),
                (
                    "created_at",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                ),
                ("notice_key", models.CharField(blank=True, max_length=64)),
                ("noticed_at", models.DateTimeField(null=True, verbose_name="notice delivered")),
                ("wait", models.DurationField(default=datetime.timedelta(0))),
                (
                    "due_at",
                    models.DateTimeField(
                        db_default=django.db.models.functions.datetime.Now(),
                        db_index=True,
                        null=True,
                        verbose_name="next check",
                    ),
                ),
                ("waits_for", models.TextField(blank=True)),
                ("waiting_since", models.DateTimeField(null=True)),
                ("hold_reason", models.CharField(blank=True, max_length=500, verbose_name="held because")),
                (
                    "cluster",
                    models.ForeignKey(
                        db_constraint=False,
                        null=True,
                        on_delete=django.db.models.deletion.DO_NOTHING,
                        related_name="+",
                        to="provisioning.cluster",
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
                "verbose_name": "case",
                "constraints": [
                    models.UniqueConstraint(
                        condition=models.Q(("cluster", None)), fields=("organization",), name="debt_case_once"
                    ),
                    models.UniqueConstraint(fields=("cluster",), name="cluster_case_once"),
                ],
            },
        ),
        grant("provisioning_clusteruse", web=""),
        protect("provisioning_sanctioncase"),
        migrations.RunSQL(OWNER_HAS_DEBT, "DROP FUNCTION provisioning_owner_has_debt"),
    ]
