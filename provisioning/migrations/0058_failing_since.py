"""Records since when a known fault has held up a rollout or a resize."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("provisioning", "0057_data_loss"),
    ]

    operations = [
        migrations.AddField(
            model_name="cluster",
            name="failing_since",
            field=models.DateTimeField(editable=False, null=True),
        ),
    ]
