"""Rewords the labels of limits on the operator site. No column changes."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("provisioning", "0061_cells"),
    ]

    operations = [
        migrations.AlterField(
            model_name="region",
            name="max_clusters",
            field=models.PositiveIntegerField(
                "cluster limit", null=True, blank=True, help_text="The maximum number of clusters. Empty: no limit."
            ),
        ),
    ]
