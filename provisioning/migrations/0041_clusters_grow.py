"""Adds what a resize to more partitions or replicas has to remember."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0040_limits_above_present_use")]

    operations = [
        migrations.AddField(
            model_name="cluster",
            name="original_partitions",
            field=models.PositiveSmallIntegerField(blank=True, editable=False, null=True),
        ),
        migrations.AddField(
            model_name="cluster",
            name="is_converting",
            field=models.BooleanField(db_default=False, default=False, editable=False),
        ),
        migrations.AlterField(
            model_name="size",
            name="partitions",
            field=models.PositiveSmallIntegerField(help_text="A resize can add partitions, but not remove any."),
        ),
    ]
