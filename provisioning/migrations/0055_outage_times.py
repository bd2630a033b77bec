"""Records since when clients, a revocation or a move have been waiting."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("provisioning", "0054_announced_health"),
    ]

    operations = [
        migrations.AddField(
            model_name="cluster",
            name="unavailable_since",
            field=models.DateTimeField(editable=False, null=True),
        ),
        migrations.AddField(
            model_name="cluster",
            name="revocation_undelivered_since",
            field=models.DateTimeField(editable=False, null=True),
        ),
        migrations.AddField(
            model_name="move",
            name="sealed_since",
            field=models.DateTimeField(editable=False, null=True),
        ),
        migrations.AddField(
            model_name="move",
            name="failing_since",
            field=models.DateTimeField(editable=False, null=True),
        ),
    ]
