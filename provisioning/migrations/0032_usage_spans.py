from django.db import migrations


class Migration(migrations.Migration):
    dependencies = [("provisioning", "0031_engine_release_1_5")]

    operations = []
