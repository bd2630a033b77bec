"""An invoice stores the rest of what its documents say."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("billing", "0016_standard_rates")]

    operations = [
        migrations.AddField("invoice", "is_allocated", models.BooleanField(editable=False, null=True)),
        migrations.AddField("invoiceline", "size_name", models.TextField(blank=True, db_default="", default="")),
    ]
