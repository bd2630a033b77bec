"""Each cell of a cluster has its own delay between starts."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0062_labels_of_limits")]
    operations = [
        migrations.AddField(
            model_name="cluster",
            name="cell_starts",
            field=models.JSONField(default=dict, db_default={}, editable=False),
        )
    ]
