from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("provisioning", "0078_readable_definitions"),
    ]

    operations = [
        migrations.AddField(
            model_name="cluster",
            name="edge_refused_at",
            field=models.DateTimeField(editable=False, null=True),
        ),
    ]
