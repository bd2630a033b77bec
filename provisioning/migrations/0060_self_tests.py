"""Records the self-tests of regions."""

from django.db import migrations, models
from django.db.models.functions import Now

from provisioning.models.self_tests import generate_test_id


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0059_task_mails")]

    operations = [
        migrations.CreateModel(
            name="SelfTest",
            fields=[
                ("id", models.UUIDField(default=generate_test_id, editable=False, primary_key=True, serialize=False)),
                ("created_at", models.DateTimeField(db_default=Now(), editable=False)),
                ("lease_expires_at", models.DateTimeField(null=True)),
                ("checks_ended_at", models.DateTimeField(null=True)),
                ("cleanup_ended_at", models.DateTimeField(null=True)),
                ("results", models.JSONField(default=dict)),
                (
                    "region",
                    models.ForeignKey(
                        db_constraint=False,
                        on_delete=models.CASCADE,
                        related_name="self_tests",
                        to="provisioning.region",
                    ),
                ),
            ],
            options={
                "constraints": [
                    models.UniqueConstraint(
                        condition=models.Q(checks_ended_at=None), fields=("region",), name="self_test_once"
                    )
                ],
            },
        ),
        migrations.RunSQL(
            "GRANT SELECT, INSERT, UPDATE, DELETE ON provisioning_selftest TO flowplane_system", migrations.RunSQL.noop
        ),
        migrations.RunSQL("REVOKE ALL ON provisioning_selftest FROM flowplane_app", migrations.RunSQL.noop),
    ]
