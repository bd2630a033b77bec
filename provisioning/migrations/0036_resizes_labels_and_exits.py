"""Adds the size before a resize, required labels, the exits of nodes, and the releases of regions."""

import django.contrib.postgres.fields
import django.db.models.deletion
from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("provisioning", "0035_engine_release_1_7"),
    ]

    operations = [
        migrations.AddField(
            model_name="cluster",
            name="exits",
            field=models.JSONField(db_default=[], default=list, editable=False),
        ),
        migrations.AddField(
            model_name="cluster",
            name="previous_size",
            field=models.ForeignKey(
                blank=True,
                db_constraint=False,
                db_index=False,
                null=True,
                on_delete=django.db.models.deletion.PROTECT,
                related_name="+",
                to="provisioning.size",
                verbose_name="resizing from",
            ),
        ),
        migrations.AddField(
            model_name="cluster",
            name="required_labels",
            field=django.contrib.postgres.fields.ArrayField(
                base_field=models.CharField(max_length=127), blank=True, db_default=[], default=list, size=None
            ),
        ),
        migrations.AddField(
            model_name="region",
            name="installed_releases",
            field=django.contrib.postgres.fields.ArrayField(
                base_field=models.CharField(max_length=20), blank=True, editable=False, null=True, size=None
            ),
        ),
    ]
