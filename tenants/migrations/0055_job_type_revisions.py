from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0054_mark_reused_accounts"),
    ]

    operations = [
        migrations.AddField(
            model_name="credential",
            name="job_types_revision",
            field=models.BigIntegerField(db_default=0, default=0, editable=False),
        ),
        migrations.AddField(
            model_name="credential",
            name="job_types_revocation_number",
            field=models.BigIntegerField(db_default=0, default=0, editable=False),
        ),
    ]
