"""Records which pepper has hashed each secret."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("tenants", "0038_audit_retention")]

    operations = [
        migrations.CreateModel(
            name="FirstPepper",
            fields=[
                ("id", models.PositiveSmallIntegerField(primary_key=True, serialize=False)),
                ("fingerprint", models.CharField(max_length=8)),
                ("value_sealed", models.BinaryField()),
            ],
        ),
        migrations.RunSQL(
            """
            GRANT SELECT, INSERT, UPDATE, DELETE ON tenants_firstpepper TO flowplane_system;
            REVOKE ALL ON tenants_firstpepper FROM flowplane_app;
            GRANT SELECT ON tenants_firstpepper TO flowplane_app;
            """,
            migrations.RunSQL.noop,
        ),
        *(
            migrations.AddField(
                name, "pepper_id", models.CharField(max_length=8, default="", db_default="", editable=False)
            )
            for name in ("credentialsecret", "login", "operatortoken", "scimtoken")
        ),
    ]
