"""Numbers the revocations that engines are told of."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0022_credential_parents"),
    ]

    operations = [
        migrations.AddField(
            model_name="audience",
            name="delivery_due_at",
            field=models.DateTimeField(editable=False, null=True),
        ),
        migrations.AddField(
            model_name="audience",
            name="revocation_number",
            field=models.BigIntegerField(db_default=0, default=0, editable=False),
        ),
        migrations.AddField(
            model_name="credential",
            name="revocation_number",
            field=models.BigIntegerField(db_default=0, default=0, editable=False),
        ),
        migrations.AddField(
            model_name="credentialsecret",
            name="revocation_number",
            field=models.BigIntegerField(db_default=0, default=0, editable=False),
        ),
    ]
