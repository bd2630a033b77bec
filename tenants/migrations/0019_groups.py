"""Adds groups of members, and the task worker's role."""

import uuid
from importlib import import_module

import django.db.models.deletion
import django.db.models.functions.datetime
import django.db.models.functions.text
from django.db import migrations, models

security = import_module("tenants.migrations.0002_row_level_security")
TABLES = ("tenants_membergroup", "tenants_groupmember")
LEAVES_WITH_MEMBER = """
ALTER TABLE tenants_groupmember ADD CONSTRAINT group_member_of_membership FOREIGN KEY (membership_id)
    REFERENCES tenants_membership (id) ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED"""


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0018_service_notices"),
    ]

    operations = [
        migrations.AlterField(
            model_name="invitation",
            name="role",
            field=models.CharField(
                choices=[
                    ("owner", "owner"),
                    ("admin", "admin"),
                    ("developer", "developer"),
                    ("billing", "billing"),
                    ("viewer", "viewer"),
                    ("task_worker", "task_worker"),
                ],
                max_length=16,
            ),
        ),
        migrations.AlterField(
            model_name="membership",
            name="role",
            field=models.CharField(
                choices=[
                    ("owner", "owner"),
                    ("admin", "admin"),
                    ("developer", "developer"),
                    ("billing", "billing"),
                    ("viewer", "viewer"),
                    ("task_worker", "task_worker"),
                ],
                max_length=16,
            ),
        ),
        migrations.CreateModel(
            name="MemberGroup",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                ("name", models.CharField(max_length=100)),
                (
                    "created_at",
                    models.DateTimeField(db_default=django.db.models.functions.datetime.Now(), editable=False),
                ),
                (
                    "organization",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                    ),
                ),
            ],
        ),
        migrations.CreateModel(
            name="GroupMember",
            fields=[
                ("id", models.UUIDField(default=uuid.uuid4, editable=False, primary_key=True, serialize=False)),
                (
                    "membership",
                    models.ForeignKey(
                        db_constraint=False,
                        on_delete=django.db.models.deletion.DO_NOTHING,
                        related_name="places",
                        to="tenants.membership",
                    ),
                ),
                (
                    "organization",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.PROTECT, related_name="+", to="tenants.organization"
                    ),
                ),
                (
                    "group",
                    models.ForeignKey(
                        on_delete=django.db.models.deletion.CASCADE, related_name="places", to="tenants.membergroup"
                    ),
                ),
            ],
        ),
        migrations.AddConstraint(
            model_name="membergroup",
            constraint=models.UniqueConstraint(
                models.F("organization"), django.db.models.functions.text.Lower("name"), name="group_name_once"
            ),
        ),
        migrations.AddConstraint(
            model_name="groupmember",
            constraint=models.UniqueConstraint(fields=("group", "membership"), name="group_member_once"),
        ),
        migrations.RunSQL(LEAVES_WITH_MEMBER, migrations.RunSQL.noop),
        migrations.RunSQL(
            f"GRANT SELECT, INSERT, UPDATE, DELETE ON {', '.join(TABLES)} TO flowplane_app, flowplane_system",
            migrations.RunSQL.noop,
        ),
        *(
            migrations.RunSQL(security.protect(it, security.OWNED, security.OWNED), migrations.RunSQL.noop)
            for it in TABLES
        ),
    ]
