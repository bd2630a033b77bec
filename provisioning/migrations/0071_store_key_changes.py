from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0070_load_readings")]

    operations = [
        migrations.AddField(
            model_name="storedfolder", name="key_fingerprint", field=models.TextField(db_default="", default="")
        ),
        migrations.AddField(model_name="storedfolder", name="key_changed_at", field=models.DateTimeField(null=True)),
    ]
