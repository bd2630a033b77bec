"""Remember which erasures were last copied to a folder."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0049_moves")]

    operations = [migrations.AddField("storedfolder", "last_erasures", models.TextField(default="", db_default=""))]
