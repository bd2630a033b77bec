from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("tenants", "0051_readable_definitions"),
    ]

    operations = [
        migrations.AddField(
            model_name="user",
            name="chosen_plan",
            field=models.CharField(db_default="", default="", editable=False, max_length=32),
        ),
    ]
