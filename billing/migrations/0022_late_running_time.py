"""Running time can become known after its period has closed, as instances can."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("billing", "0021_service_rules")]

    operations = [
        migrations.AddField("latecount", "seconds", models.BigIntegerField(db_default=0, default=0)),
        migrations.AddField(
            "latecount", "size", models.CharField(blank=True, db_default="", default="", max_length=32)
        ),
    ]
